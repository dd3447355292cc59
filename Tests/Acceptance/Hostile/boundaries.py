"""Boundary values in every field of every message: the ends of each number, texts that are empty, too long or cut.

Whatever comes, from a client or a stolen member, the node answers every request and goes on.
"""

import pytest

from harness.checks import Broken
from harness.wire import CALL, CLIENT, CONSENSUS, REQUEST, Closed, Silence, envelope, text, u8, u32, u64

from .fields import numbers, shown
from .kinds import COMMANDS, MESSAGES, PROPOSE, RAFT, RAFT_MESSAGE, RAFT_NUMBERS, UPLOAD, entry, raft
from .liars import stolen_member

# Kinds that are answered only when something happens, or never.
OPEN_ENDED = {17, 18, 19, 44}
# Only members may send some requests of this kind.
OF_MEMBERS = {CALL}


def prepare(cluster):
    """Makes what the messages name, so that they pass the first checks: an upload, a version and a key."""
    if not cluster.prepared:
        cluster.prepared = True
        cluster.command(u8(8) + UPLOAD + text("hostile") + u8(0))
        cluster.put("h/x", "value")
        cluster.push("hostile", files=5)


# --- requests --------------------------------------------------------------------------------------------------------

def send_forms(cluster, purpose, kind, forms, nodes=None, identity=CLIENT):
    """Sends all forms to every node, on one connection each."""
    forms = cluster.random.sample(forms, len(forms))
    under_way = []
    for node in nodes or cluster.nodes:
        waiting = {}
        connection = cluster.connect(node, purpose, identity)
        under_way.append((node, identity, connection, waiting))
        try:
            for what, payload in forms:
                waiting[connection.send(kind, payload)] = (what, payload)
        except (Closed, Silence):
            pass
    for node, identity, connection, waiting in under_way:
        with connection:
            collect(cluster, node, identity, connection, kind, waiting)


def collect(cluster, node, identity, connection, kind, waiting):
    """Reads all answers. If a form ended the connection, sends the forms behind it again."""
    try:
        while waiting:
            waiting.pop(connection.receive(0.1 if kind in OPEN_ENDED else 8).number, None)
    except Silence:
        silent = [what for what, _ in waiting.values() if not what.startswith("timeout")]
        if silent and kind not in OPEN_ENDED:
            raise Broken(f"{node} never answered {len(silent)} requests: {', '.join(silent[:3])}") from None
    except Closed:
        cluster.check_life(node, "one of " + ", ".join(what for what, _ in list(waiting.values())[:5]))
        for what, payload in waiting.values():
            send_alone(cluster, node, connection.purpose, identity, kind, what, payload)


def send_alone(cluster, node, purpose, identity, kind, what, payload):
    try:
        with cluster.connect(node, purpose, identity) as connection:
            connection.send(kind, payload)
            connection.receive(0.1)
    except Silence:
        pass
    except Closed:
        cluster.check_life(node, what)


# --- consensus -------------------------------------------------------------------------------------------------------

def send_to_consensus(cluster, kind, groups):
    """Sends the groups of forms for each node in the name of a stolen member, each group on one connection."""
    with stolen_member(cluster) as (liar, others):
        for node in others:
            for forms in groups(node):
                try:
                    with cluster.connect(node, CONSENSUS, liar) as connection:
                        for _, payload in cluster.random.sample(forms, len(forms)):
                            connection.send(kind, signed(payload, liar) if kind == RAFT_MESSAGE else payload)
                except (Closed, Silence):
                    pass
            cluster.check_life(node, "one of " + ", ".join(what for what, _ in forms[:3]))


def signed(message, liar):
    """A Raft message from `liar`."""
    return message[:12] + u64(liar.node) + message[20:]


# --- the attacks -----------------------------------------------------------------------------------------------------

def grouped(named):
    """Messages, or commands, by the first word of their names."""
    groups = {}
    for each in named:
        groups.setdefault(each.name.split(",")[0], []).append(each)
    return [pytest.param(group, id=name.replace(" ", "-")) for name, group in groups.items()]


@pytest.mark.parametrize("messages", grouped(MESSAGES))
def test_boundary(cluster, messages):
    """A node outlives every boundary value in this message."""
    kind, purpose = messages[0].kind, messages[0].purpose
    forms = [form for message in messages for form in message.field.odd]
    prepare(cluster)
    if purpose == CONSENSUS:
        send_to_consensus(cluster, kind, lambda node: [forms])
    else:
        send_forms(cluster, purpose, kind, forms)
    if kind in OF_MEMBERS:
        with stolen_member(cluster) as (liar, others):
            send_forms(cluster, purpose, kind, forms, others, liar)


@pytest.mark.parametrize("commands", grouped(COMMANDS))
def test_boundary_command(cluster, commands):
    """A node outlives every boundary value in this command, sent or proposed."""
    forms = [form for command in commands for form in [(command.name, command.honest), *command.odd]]
    prepare(cluster)
    send_forms(cluster, REQUEST, 32, [(what, u32(2000) + envelope(data)) for what, data in forms])
    send_to_consensus(cluster, RAFT_MESSAGE, lambda node: [
        [(what, raft(PROPOSE, to=node.number, entries=[(0, 0, entry(data))])) for what, data in forms]])


@pytest.mark.parametrize("kind", range(len(RAFT)), ids=[name.replace(" ", "-") for name in RAFT])
def test_boundary_raft(cluster, kind):
    """A node outlives every boundary value in this Raft message of a member."""
    status = cluster.status()
    term, applied = status["term"], status["nodes"][0]["applied"]
    honest = {"term": term, "logTerm": term, "index": applied, "commit": applied}
    # No entries in an append: a member that lies may replace a write with them.
    if kind == PROPOSE:
        honest["entries"] = [(0, term, b"")]
    # The term comes last, because a high term makes a node ignore the other messages.
    fields = [field for field in RAFT_NUMBERS if field not in ("from", "term")] + ["term"]
    send_to_consensus(cluster, RAFT_MESSAGE, lambda node: [
        [(f"{field} {shown(value)}", raft(kind, **({"to": node.number} | honest | {field: value})))
         for value in numbers(64)] for field in fields])
