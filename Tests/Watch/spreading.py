"""Clients spread reads and pulls over the healthy nodes. Cluster/bench --spread measures how well."""

import contextlib
import hashlib
import os
import signal

from harness import node_door
from probes import becomes
from throttle import Throttle
from world import eventually, expect, same, test

MEBIBYTE = 1 << 20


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


def ready_site(world):
    site = world.site(3)
    for node in site.nodes:
        becomes(node_door(site, node), "ready")
    return site


@test
def reads_spread_over_the_given_nodes_of_one_cluster(world):
    """Short commands reach every node. One address means that node, and a node of another cluster gets no read."""
    site, reads = ready_site(world), 'request_seconds_count{kind="read"}'
    site.write("key", "here")

    def get(**environment): same(site.json("key", "get", "key", **environment)["value"], "here", "the value is")

    eventually("short commands reached every node", lambda: [get() for _ in range(6)] and all(counts(site, reads)))
    same(growth(site, reads, lambda: [get(HOLDFAST_ENDPOINT=site.nodes[1].endpoint) for _ in range(3)])[::2], [0, 0],
         "with one address, the reads at the others are")
    if not os.environ.get("HOLDFAST_SHORT"):
        bench = ("bench", "get", "--clients", 1, "--connections", 1, "--keys", 10, "--seconds", 1)
        eventually("one client reached every node", lambda: min(growth(site, reads, lambda: site(*bench))) >= 16)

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


@test
def a_pull_uses_every_node_and_outlasts_a_stalled_or_damaged_one(world):
    """Each node serves a part. A node that stops sending is overtaken, and wrong bytes are reported to their sender."""
    site, served = ready_site(world), "chunks_served_bytes"
    content = site.publish("team/m@v1", files=12, size=2 * MEBIBYTE)
    site("cluster", "status", "--wait", "complete")

    def pull(*endpoints):
        place = ["--endpoint", ",".join(endpoints)] if endpoints else []
        expect(site.pull("team/m@v1", *place) == content, "the pull has other bytes than were pushed")

    eventually("each node served a part", lambda: min(growth(site, served, pull)) >= 4 * MEBIBYTE)
    same(growth(site, served, lambda: pull(site.nodes[1].endpoint))[::2], [0, 0], "with one address, the others served")

    with contextlib.ExitStack() as stack:
        relays = [stack.enter_context(contextlib.closing(Throttle(node.endpoint))) for node in site.nodes]

        def stalls():
            relays[0].stalls_after = relays[0].sent + MEBIBYTE
            command = site("model", "pull", "team/m@v1", site.path("pulled"), "--log-level", "debug",
                           "--endpoint", ",".join(relay.endpoint for relay in relays))
            expect("in time" not in command.text, f"the pull has waited for the stalled node: {command.text}")
            return relays[0].sent > relays[0].stalls_after
        eventually("a node stalled in a pull", stalls)

    for data in content.values():
        name = hashlib.sha256(data).hexdigest()
        chunk = site.nodes[2].directory / "chunks" / name[:2] / name[2:]
        chunk.chmod(0o600)
        chunk.write_bytes(b"rot!" + data[4:])
    eventually("the damaged node heard of it", lambda: pull() or site.metric(site.nodes[2], "chunks_quarantined"))
