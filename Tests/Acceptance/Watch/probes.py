"""/healthz, /readyz and the histograms."""

import collections
import os
import re
import signal

from harness.checks import expect, same
from harness.doors import Gateway, node_door
from harness.sites import Local
from harness.waits import until

HISTOGRAMS = ("request_seconds", "commit_seconds", "log_fsync_seconds", "chunks_write_seconds")


def word(door, path):
    """The word of a probe, or None while the port is closed."""
    try:
        answer = door.get(path, status=None)
    except OSError:
        return None
    said = answer.body.decode().strip()
    same(answer.status, 200 if said in ("ok", "ready") else 503, f"the status of {path} with '{said}' is")
    return said


def becomes(door, wanted):
    until(f"/readyz at {door.host} said {wanted}", lambda: word(door, "/readyz") == wanted, 90, 0.1)


def series(text):
    pairs = [line.rsplit(" ", 1) for line in text.splitlines() if not line.startswith("#")]
    same([name for name, count in collections.Counter(name for name, _ in pairs).items() if count > 1], [],
         "the series that are printed twice are")
    return {name: float(value) for name, value in pairs}


def check_histograms(site):
    leader = site.leader()
    door = node_door(site, leader)
    before = series(door.get("/metrics").body.decode())
    for number in range(3):
        site("key", "put", "key", number, HOLDFAST_ENDPOINT=leader.endpoint)
    site("key", "get", "key", HOLDFAST_ENDPOINT=leader.endpoint)
    site("model", "pull", "team/m@v1", site.path("pulled"), HOLDFAST_ENDPOINT=leader.endpoint)
    door.get("/api/models/team/m")
    text = door.get("/metrics").body.decode()
    found = series(text)
    grown = {"commit_seconds_count": 3, "log_fsync_seconds_count": 3, 'request_seconds_count{kind="write"}': 3} | {
        f'request_seconds_count{{kind="{kind}"}}': 1 for kind in ("read", "chunk", "http")}
    for name, least in grown.items():
        expect(found[f"holdfast_{name}"] >= before[f"holdfast_{name}"] + least, f"{name} has not grown by {least}")
    for name in HISTOGRAMS:
        same(text.count(f"# TYPE holdfast_{name} histogram\n"), 1, f"the number of type lines of {name} is")
        for labels in re.findall(rf"^holdfast_{name}_count(\S*) ", text, re.MULTILINE):
            start = re.escape(f"holdfast_{name}_bucket{labels[:-1] + ',' if labels else '{'}")
            buckets = re.findall(rf'{start}le="(\S+)"}} (\d+)', text)
            edges, counts = ([float(each[place]) for each in buckets] for place in (0, 1))
            expect(len(edges) == 16 and edges == sorted(edges) and counts == sorted(counts), f"{name}: {buckets}")
            total = found[f"holdfast_{name}_count{labels}"]
            same((edges[-1], counts[-1]), (float("inf"), total), f"the last bucket of {name} is")
    for name in ("log_fsync", "chunks_write"):
        same(found[f"holdfast_{name}_seconds_sum"], found[f"holdfast_{name}_time_seconds"], f"the sum of {name} is")
    strict = door.get("/metrics?names=strict").body.decode()
    same(found.keys() - series(strict).keys(), {"holdfast_certificate_days_left"}, "the strict page lacks")


def test_probes_follow_the_quorum_and_histograms_add_up(world):
    """Anybody gets one word. A restarted node is ready only with its models, and without a quorum it stays healthy."""
    site = world.site(3)
    gateway = Gateway(site)
    doors = [node_door(site, node).acting(None) for node in site.nodes]
    for door in [*doors, gateway]:
        becomes(door, "ready")
        same(word(door, "/healthz?any=thing"), "ok", "the health is")
        same(door.request("HEAD", "/healthz").body, b"", "the body after HEAD is")
    same(word(doors[0].acting("no token at all"), "/healthz"), "ok", "with a wrong token, the health is")
    same(site.metric(site.nodes[0], "tokens_refused_total"), 0, "the refused tokens are")

    last = site.nodes[2]
    last.kill()
    site.publish("team/m@v1", files=4, size=3_000_000)
    site.start(last)
    becomes(doors[2], "ready")
    same(site.metric(last, "chunks_fetched_bytes") >= 12_000_000, True, "that the ready node has the model is")
    check_histograms(site)

    for node in site.nodes[1:]:
        os.kill(node.process.pid, signal.SIGSTOP)
    becomes(doors[0], "leaderless")
    becomes(gateway, "unavailable")
    same([word(door, "/healthz") for door in (doors[0], gateway)], ["ok", "ok"], "without a quorum, the health is")
    site.nodes[0].kill()
    site.start(site.nodes[0])
    until("the lone node was healthy", lambda: word(doors[0], "/healthz") == "ok", 90, 0.1)
    expect(word(doors[0], "/readyz") != "ready", "a node without a quorum is ready")
    for node in site.nodes[1:]:
        os.kill(node.process.pid, signal.SIGCONT)
    for door in [*doors, gateway]:
        becomes(door, "ready")


def test_a_gateway_of_a_local_store_is_ready(world):
    """A store in a directory has no peers to wait for."""
    becomes(Gateway(Local(world)), "ready")
