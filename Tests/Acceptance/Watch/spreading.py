"""Clients spread reads and pulls over the healthy nodes. Cluster/bench --spread measures how well."""

import contextlib
import hashlib
import os
import signal

from harness.checks import expect, in_full, same
from harness.doors import node_door
from harness.libraries import INTERPOSER, compiled
from harness.links import Link
from harness.waits import eventually

from .probes import becomes
from .slow_nodes import SETTINGS, ask, has_learned

MEBIBYTE = 1 << 20
READS, SERVED = 'request_seconds_count{kind="read"}', "chunks_served_bytes"


def counts(site, name):
    def count(node):
        lines = site("node", "metrics", HOLDFAST_ENDPOINT=node.endpoint).output.decode().splitlines()
        return next(float(line.split()[-1]) for line in lines if line.startswith(f"holdfast_{name} "))
    return [count(node) for node in site.nodes]


def growth(site, name, work):
    """How much a metric grows at each node during the work."""
    before = counts(site, name)
    work()
    return [after - earlier for after, earlier in zip(counts(site, name), before, strict=True)]


def reads_of_one_client(site):
    bench = ("bench", "get", "--clients", 4, "--connections", 1, "--keys", 10, "--seconds", 3)
    return growth(site, READS, lambda: site(*bench))


def ready_site(world):
    site = world.site(3)
    for node in site.nodes:
        becomes(node_door(site, node), "ready")
    return site


def test_reads_spread_over_the_given_nodes_of_one_cluster(world):
    """Short commands reach every node. One address means that node, and a node of another cluster gets no read."""
    site = ready_site(world)
    site.write("key", "here")

    def get(**environment): same(site.json("key", "get", "key", **environment)["value"], "here", "the value is")

    same(growth(site, READS, lambda: [get(HOLDFAST_ENDPOINT=site.nodes[1].endpoint) for _ in range(3)])[::2], [0, 0],
         "with one address, the reads at the others are")
    eventually("one client reached every node", lambda: min(reads_of_one_client(site)) >= 16)
    # On a busy machine, a short command gives up the node that it has drawn.
    if in_full("short commands that reach every node"):
        eventually("short commands reached every node",
                   lambda: all(growth(site, READS, lambda: [get() for _ in range(12)])))

    other = world.site(1)
    other.write("key", "elsewhere")
    for name, each in (("other", other), ("own", site)):
        token = world.path("token")
        token.write_text(each.token)
        world("login", "add", name, "--endpoint", each.nodes[0].endpoint, "--token-file", token)
    for _ in range(8):
        found = world.json("key", "get", "key", "--endpoint", f"{site.nodes[0].endpoint},{other.nodes[0].endpoint}")
        same(found["value"], "here", "with a node of another cluster in the list, the value is")

    os.kill(site.nodes[2].process.pid, signal.SIGSTOP)
    for _ in range(6):
        get()


def test_a_pull_uses_every_node_and_outlasts_a_stalled_or_damaged_one(world):
    """Each node serves a part. A node that stops sending is overtaken, and wrong bytes are reported to their sender."""
    site = ready_site(world)
    content = site.publish("team/m@v1", files=12, size=2 * MEBIBYTE)
    site("cluster", "status", "--wait", "complete")

    def pull(*endpoints):
        place = ["--endpoint", ",".join(endpoints)] if endpoints else []
        expect(site.pull("team/m@v1", *place) == content, "the pull has other bytes than were pushed")

    eventually("each node served a part", lambda: min(growth(site, SERVED, pull)) >= 4 * MEBIBYTE)
    same(growth(site, SERVED, lambda: pull(site.nodes[1].endpoint))[::2], [0, 0], "with one address, the others served")

    with contextlib.ExitStack() as stack:
        stalling, sound = (stack.enter_context(contextlib.closing(Link())) for _ in range(2))
        relays = [stalling.to(site.nodes[0].endpoint), *(sound.to(node.endpoint) for node in site.nodes[1:])]

        def stalls():
            stalling.stalls_after = stalling.answered + MEBIBYTE
            command = site("model", "pull", "team/m@v1", site.path("pulled"), "--log-level", "debug",
                           "--endpoint", ",".join(relays))
            expect("in time" not in command.text, f"the pull has waited for the stalled node: {command.text}")
            return stalling.answered > stalling.stalls_after
        eventually("a node stalled in a pull", stalls)

    for data in content.values():
        name = hashlib.sha256(data).hexdigest()
        chunk = site.nodes[2].directory / "chunks" / name[:2] / name[2:]
        chunk.chmod(0o600)
        chunk.write_bytes(b"rot!" + data[4:])
    eventually("the damaged node heard of it", lambda: pull() or site.metric(site.nodes[2], "chunks_quarantined"))


def test_a_suspected_node_gets_no_reads_and_no_pulls(world):
    """Its disk is slow, but it answers at once. Clients leave it out although it is their first address."""
    library, rules = compiled(INTERPOSER, world.work), world.work / "rules"
    interposed = {"LD_PRELOAD": str(library), "HOLDFAST_INTERPOSER": str(world.work)}
    site = world.site(3, settings=SETTINGS, environment=interposed)
    site.write("key")
    site.publish("team/m@v1", files=5, size=2 * MEBIBYTE)
    site("cluster", "status", "--wait", "complete")
    eventually("all nodes had learned", lambda: all(map(has_learned, site.nodes)))
    first = site.nodes[0]
    rules.with_suffix(".new").write_text(f"flush /{first.directory.name}/log/ slow\n")
    rules.with_suffix(".new").rename(rules)
    eventually("the node was suspected", lambda: ask(site, "cluster.members", first)["isSuspected"])
    # On a slow machine, a client may go to its first address before it has heard of the others.
    eventually("a pull left the node out", lambda: growth(site, SERVED, lambda: site.pull("team/m@v1"))[0] == 0)
    eventually("reads left the node out", lambda: (reads := reads_of_one_client(site))[0] * 10 < min(reads[1:]))
