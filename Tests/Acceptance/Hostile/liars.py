"""Members that lie, and strangers who claim to be members. One voice is not a quorum."""

import contextlib
import os
import socket
import threading

import pytest

from harness.checks import Broken
from harness.ports import free_ports
from harness.waits import until
from harness.wire import BULK, CALL, CONSENSUS, REQUEST, Closed, Refused, Silence, call, envelope, text, u8, u32, u64, v

from .fields import LAST
from .impostors import in_place_of, nothing
from .kinds import (APPEND, APPENDED, CHUNK, HEARD, HEARTBEAT, PROPOSE, RAFT_MESSAGE, READ_ANSWER, SNAPSHOT,
                    TIMEOUT_NOW, VOTE, entry, raft, raft_snapshot)
from .silence import greeted


@contextlib.contextmanager
def stolen_member(cluster):
    """Lets a liar take over a follower's address and key, so the other nodes believe him. Yields his identity and these."""
    leader = cluster.leader()
    taken, impostor = in_place_of(cluster, next(node for node in cluster.nodes if node is not leader), nothing)
    others = [node for node in cluster.nodes if node is not taken]
    with impostor:
        until("the others had asked at the address of the stolen member", lambda: len(
            [connection for connection in impostor.connections if connection.purpose == CONSENSUS]) >= len(others))
        yield impostor.identity, others
    cluster.start(taken)
    cluster.check_life(taken, "it was started again")


def tell(cluster, node, liar, *messages):
    """Sends Raft messages to `node` in a member's name. Each message is a kind and its fields."""
    try:
        with cluster.connect(node, CONSENSUS, liar) as connection:
            for kind, fields in messages:
                connection.send(RAFT_MESSAGE, raft(kind, **({"to": node.number, "from": liar.node} | fields)))
            connection.receive(0.1)
    except (Closed, Silence):
        pass


def tell_all(cluster, *messages):
    """Sends the same messages to all other nodes, in the name of a stolen member."""
    with stolen_member(cluster) as (liar, others):
        for node in others:
            tell(cluster, node, liar, *messages)
            cluster.check_life(node, "what a liar said")


def ask_as(cluster, liar, node, kind, body):
    """Sends a request in a member's name. The node may refuse it."""
    with cluster.connect(node, REQUEST, liar) as connection:
        try:
            return connection.ask(kind, u32(2000) + body, 5)
        except Refused:
            return None


# --- consensus -------------------------------------------------------------------------------------------------------

@pytest.mark.restarts
def test_terms_without_end(cluster):
    """No member can use up the last terms. Later elections still have some."""
    for term in (LAST, LAST - 1, 2**63):
        tell_all(cluster, (VOTE, {"term": term, "index": LAST, "logTerm": LAST}), (HEARTBEAT, {"term": term}))


@pytest.mark.restarts
def test_commit_beyond_the_log(cluster):
    """A heartbeat cannot commit entries that the node does not have."""
    term = cluster.status()["term"]
    tell_all(cluster, *((HEARTBEAT, {"term": term, "commit": commit}) for commit in (1000, 2**63, LAST)))


@pytest.mark.restarts
def test_appends_behind_the_last_index(cluster):
    """A node refuses entries behind the last possible index."""
    term = cluster.status()["term"]
    for first in (0, 1, LAST):
        tell_all(cluster, *((APPEND, {"term": term, "index": index, "logTerm": term, "first": first,
                                      "entries": [(0, term, b"")] * count})
                            for index in (LAST, LAST - 1, 2**63) for count in (0, 1, 3)))


@pytest.mark.restarts
def test_entries_out_of_order(cluster):
    """A node refuses entries whose indexes or terms cannot follow each other."""
    term = cluster.status()["term"]
    tell_all(cluster, (APPEND, {"term": term, "index": 0, "first": 7, "entries": [(0, term, b"")]}),
             (APPEND, {"term": term, "index": 1, "logTerm": 1, "first": LAST, "entries": [(0, term, b"")] * 2}),
             (APPEND, {"term": term, "index": 10**6, "logTerm": term, "entries": [(0, LAST, b""), (0, 1, b"")]}))


@pytest.mark.restarts
def test_another_history_over_the_committed_one(cluster):
    """A node refuses a leader's message that would replace committed entries."""
    term = cluster.status()["term"]
    tell_all(cluster, (APPEND, {"term": term, "index": 0, "logTerm": 0, "entries": [(0, term, b"x")] * 4}))


def test_refusals_with_a_hint_beyond_the_log(cluster):
    """A follower that refuses an append may name any index."""
    term = cluster.status()["term"]
    tell_all(cluster, *((APPENDED, {"term": term, "reject": 1, "index": index, "rejectHint": hint, "logTerm": hint_term,
                                    "session": session})
                        for hint in (LAST, 2**63, 0) for index in (0, 1, LAST) for hint_term in (0, term)
                        for session in range(20)))


def test_acknowledgements_of_what_was_never_sent(cluster):
    """A follower cannot acknowledge more than the leader's log holds."""
    term = cluster.status()["term"]
    tell_all(cluster, *((APPENDED, {"term": term, "index": index, "session": session})
                        for index in (LAST, LAST - 1, 10**6) for session in (*range(20), LAST)),
             (HEARD, {"term": term, "context": LAST, "commit": LAST}),
             (READ_ANSWER, {"term": term, "index": LAST, "context": 1}))


@pytest.mark.restarts
def test_a_snapshot_of_nothing(cluster):
    """A snapshot replaces nothing until all its bytes have arrived and match its manifest."""
    term = cluster.status()["term"]
    for index, voters, data in ((LAST, (1, 2, 3), b""), (10**6, (), b"x" * 100), (10**6, (9, 9, 9), os.urandom(500)),
                                (10**6, tuple(range(1, 2000)), b"")):
        tell_all(cluster, (SNAPSHOT, {"term": term, "snapshot": raft_snapshot(index, term, voters, data)}))


def test_elections_without_end(cluster):
    """Members can be told to start elections again and again. Afterwards they still find a leader."""
    with stolen_member(cluster) as (liar, others):
        for _ in range(5):
            term = cluster.status()["term"]
            for node in others:
                tell(cluster, node, liar, (TIMEOUT_NOW, {"term": term}))


@pytest.mark.restarts
def test_proposals_that_no_release_knows(cluster):
    """A node checks what a member proposes before it reaches the log: commands, envelopes, entries, new members."""
    put = u8(1) + text("x") + text("y") + v(0)
    of_another_format = u8(9) + envelope(put)[1:]
    entries = [(0, 0, entry(u8(200) + b"what?")), (0, 0, u32(len(of_another_format)) + of_another_format),
               (0, 0, b"no entry at all"), (0, 0, u32(2**32 - 1) + put), (0, 0, entry(b"")),
               *((kind, 0, data) for kind in (1, 2, 3, 255) for data in (b"", os.urandom(40)))]
    with stolen_member(cluster) as (liar, others):
        for node in others:
            for each in entries:
                tell(cluster, node, liar, (PROPOSE, {"entries": [each]}))


@pytest.mark.restarts
def test_features_that_no_release_has(cluster):
    """A member cannot raise the cluster's features, or another node's format, above what its build knows."""
    with stolen_member(cluster) as (liar, others):
        for version in (4000, 2**32 - 1):
            for node in others:
                ask_as(cluster, liar, node, CALL, call("node.seal", featureVersion=version))
                ask_as(cluster, liar, node, 32, envelope(u8(38) + u32(version)))
                tell(cluster, node, liar, (PROPOSE, {"entries": [(0, 0, entry(u8(38) + u32(version)))]}))
                cluster.check_life(node, f"feature version {version}")


@pytest.mark.restarts
def test_what_somebody_remembers_of_a_member(cluster):
    """A member may claim that a node once held more than it has. This does not take the node's vote away for good."""
    term = cluster.status()["term"]
    with stolen_member(cluster) as (liar, others):
        for node in others:
            with cluster.connect(node, CONSENSUS, liar) as connection:
                connection.send(22, u8(1) + u64(term) + u64(term) + u64(term) + u64(1000) + u8(0))


# --- integrity -------------------------------------------------------------------------------------------------------

def test_one_voice_says_that_all_differ(cluster):
    """Only a quorum can put a node into quarantine."""
    status = cluster.status()
    with stolen_member(cluster) as (liar, others):
        for node in others:
            for index in (1, status["nodes"][0]["applied"]):
                ask_as(cluster, liar, node, CALL, call("node.differs", revision=status["revision"], index=index))
    bad = [node["id"] for node in cluster.status()["nodes"] if node["quarantined"]]
    if bad:
        raise Broken(f"nodes {bad} are in quarantine on the word of one stranger")


def test_sound_nodes_are_told_to_rebuild(cluster):
    """A node that is not in quarantine keeps its rows."""
    with stolen_member(cluster) as (liar, others):
        for node in others:
            ask_as(cluster, liar, node, CALL, call("node.rebuild", node=node.number))
    for node in others:
        metrics = cluster.run("node", "metrics", place=["--endpoint", node.endpoint]).stdout.decode()
        if "\nholdfast_rebuilds_total 0" not in metrics:
            raise Broken(f"{node} fetched its rows anew, though they were sound")


def test_logs_that_were_never_damaged(cluster):
    """Who says that a member's log was damaged stops no writes."""
    with stolen_member(cluster) as (liar, others):
        for _ in range(10):
            for told in others:
                for node in (1, 2, 3, 99, LAST):
                    ask_as(cluster, liar, told, CALL, call("cluster.forgetProgress", node=node))


def test_a_version_that_nobody_has(cluster):
    """A version is published only if a quorum has its bytes, whatever receipts a member shows."""
    upload = os.urandom(16)
    receipts = v(3) + b"".join(v(node.number) + cluster.identity(node).incarnation for node in cluster.nodes)
    publish = u8(12) + upload + text("forged") + u8(1) + text("1") + CHUNK + v(100) + v(1) + v(1) + receipts + bytes(9)
    cluster.command(u8(8) + upload + text("forged") + u8(0))
    cluster.command(u8(9) + upload + v(0) + v(1) + CHUNK)
    with stolen_member(cluster) as (liar, others):
        for node in others:
            tell(cluster, node, liar, (PROPOSE, {"entries": [(0, 0, entry(publish))]}))
            ask_as(cluster, liar, node, 32, envelope(publish))
    if b"forged" in cluster.ask(CALL, call("model.list")):
        raise Broken("a version is published of which no node has a byte")


# --- names that are not one's own ------------------------------------------------------------------------------------

def stranger(cluster, number, endpoint):
    """An invented member that has read a welcome. It claims the newest configuration of all."""
    known = cluster.identity(cluster.nodes[0])
    return known.but(node=number, incarnation=os.urandom(16), endpoint=endpoint, configuration=10**6)


def claim(cluster, identity, nodes):
    """Says hello to some nodes under a name."""
    for node in nodes:
        for purpose in (CONSENSUS, REQUEST, BULK):
            try:
                cluster.connect(node, purpose, identity).close()
            except (Closed, Silence):
                pass


def without_node_3(cluster):
    for node in cluster.nodes[:2]:
        cluster.start(node)
    cluster.check_service()


@pytest.mark.own_cluster(starts=False)
def test_somebody_else_is_node_3(cluster):
    """A member that starts late can take its place, even if a stranger has claimed to be this member."""
    without_node_3(cluster)
    late = cluster.nodes[2]
    claim(cluster, stranger(cluster, 3, late.endpoint), cluster.nodes[:2])
    cluster.start(late)
    cluster.run("cluster", "status", "--wait", "ready", "--timeout", 20)


@pytest.mark.own_cluster(starts=False)
def test_a_founding_member_that_never_starts(cluster):
    """A founding member that never started can be replaced, even if a stranger has claimed to be this member."""
    without_node_3(cluster)
    claim(cluster, stranger(cluster, 3, f"127.0.0.1:{free_ports()[0]}"), cluster.nodes[:2])
    new = cluster.add_node(4)
    cluster.run("cluster", "replace", 3, f"4={new.endpoint}", "--timeout", 20)
    cluster.nodes.pop(2)


def test_five_hundred_invented_nodes(cluster):
    """Nobody can make a node dial strangers without end."""
    dials = []
    listener = socket.create_server(("127.0.0.1", 0), backlog=1000)

    def accept():
        while True:
            try:
                dials.append(listener.accept()[0].close())
            except OSError:
                return

    threading.Thread(target=accept, daemon=True).start()
    invented = stranger(cluster, 0, "127.0.0.1:%d" % listener.getsockname()[1])
    for number in range(1000, 1500):
        greeted(CONSENSUS, invented.but(node=number, incarnation=os.urandom(16)))(cluster.nodes[0]).close()
    before = len(dials)
    # A node that dials them continues while it works for others.
    cluster.serves_users()
    listener.shutdown(socket.SHUT_RDWR)
    listener.close()
    if len(dials) - before > 100:
        raise Broken(f"a node dialled invented nodes {len(dials) - before} times while it served ten users")
