"""What the nodes measure, and how they find one that is slow."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time

import pytest

from harness.checks import expect, in_full, same
from harness.libraries import INTERPOSER, compiled
from harness.links import Link
from harness.paths import REPOSITORY
from harness.ports import free_ports
from harness.waits import eventually, until
from harness.wire import CALL, call

from .events import events

# A pause must not start an election, and only a hand-over may change the leader.
SETTINGS = {"slowSampleMilliseconds": 50, "slowLearningMilliseconds": 1000, "electionMilliseconds": 3000}
DELAY = 0.2


def test_the_detector_keeps_its_limits_on_simulated_data(world):
    """Slowdowns of three times or more are found in both stages, with at most one false alarm a week."""
    if not shutil.which("swiftc"):
        pytest.skip("swiftc is not installed")
    seed = os.environ.get("HOLDFAST_TRIAL_SEED", "2")
    episodes, weeks = (600, 4) if in_full("480 of 600 simulated slowdowns, and 3 of 4 weeks") else (120, 1)
    program, plain = world.work / "trial", {name: value for name, value in os.environ.items() if name != "LD_PRELOAD"}
    sources = [REPOSITORY / "Sources/Holdfast/Health/Vitals/SlowDetector.swift",
               REPOSITORY / "Tests/Acceptance/Watch/SlowTrial.swift"]
    subprocess.run(["swiftc", "-O", "-wmo", "-parse-as-library", *sources, "-o", program], check=True, env=plain)
    trial = json.loads(subprocess.check_output([program, seed, str(episodes), str(weeks)]))
    same([round(each, 6) for each in trial["dice"] + trial["sample"]],
         [0.900611, 0.280143, 0.007557, 0.333796, -0.734609, -2.185837], "the generator gives")
    large, flapping, suspected, slow = (trial[name] for name in ("large", "flapping", "suspected", "slow"))
    for name in ("suspected", "slow"):
        stage, delays = trial[name], trial[name]["delays"]
        print(f"  {name} (simulated, seed {seed}, {episodes} episodes): "
              f"precision {stage['right'] / stage['alarms']:.1%}, "
              f"recall {stage['found'] / large:.1%}, within 30 s {stage['quick'] / large:.1%}, "
              f"flapping {stage['flapping'] / flapping:.1%}, delay {delays[len(delays) // 2]} s "
              f"(95 %: {delays[len(delays) * 95 // 100]} s), false alarms by week {stage['weeks']}", flush=True)
    expect(suspected["quick"] >= 0.95 * large, "too few slowdowns were suspected within 30 s")
    expect(slow["found"] + slow["flapping"] >= 0.99 * (large + flapping), "too few slowdowns were found slow")
    same(len(slow["weeks"]), weeks, "the simulated weeks are")
    expect(sum(slow["weeks"]) <= weeks, "there was more than one false alarm a week")


def ask(site, request, node=None): return json.loads(site.ask(CALL, call(request), nodes=node and [node]))


def last_hour(site): return ask(site, "cluster.vitalsOfLastHour")["vitals"]


def conditions(site, name): return [each for each in ask(site, "cluster.status")["conditions"] if each["id"] == name]


def found_slow(site, node, words):
    return eventually(f"{node} was slow with '{words}'", lambda: [
        each for each in conditions(site, "node-slow") if each["node"] == node.number and words in each["text"]])[0]


def has_learned(node):
    """Three latencies of three nodes, and three links."""
    path = node.directory / "usual-ratios"
    return path.exists() and len(json.loads(path.read_text())) == 12


@contextlib.contextmanager
def repeating(action):
    is_over = threading.Event()

    def repeat():
        while not is_over.is_set():
            action()
    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


def stutter(node):
    for sent in (signal.SIGSTOP, signal.SIGCONT):
        node.process.send_signal(sent)
        time.sleep(DELAY)


def test_a_slow_disk_a_paused_process_and_a_slow_link_are_found(world):
    """Each is named with its cause. A slow leader hands over unless that is paused. A restart keeps what is usual."""
    library, rules = compiled(INTERPOSER, world.work), world.work / "rules"
    interposed = {"LD_PRELOAD": str(library), "HOLDFAST_INTERPOSER": str(world.work)}
    site = world.site(3, settings=SETTINGS, environment=interposed)
    eventually("all nodes had learned", lambda: all(map(has_learned, site.nodes)))
    first = site.leader()

    site("automation", "pause")
    rules.with_suffix(".new").write_text(f"flush /{first.directory.name}/log/ slow\n")
    rules.with_suffix(".new").rename(rules)
    expect("automation is paused" in found_slow(site, first, "disk")["automatic"], "the condition hides the pause")
    site("status", status=1, says=f"Node {first.number} is slow")
    vitals = next(each for each in ask(site, "cluster.vitals", first)["vitals"] if each["node"] == first.number)
    expect(vitals["isSlow"] and vitals["isSuspected"] and vitals["diskSeconds"] >= DELAY, vitals)
    same(site.metric(first, "slow"), 1, "the metric is")
    same(site.leader(), first, "while automation is paused, the leader is")
    site("automation", "resume")
    eventually("the slow leader had handed over", lambda: site.leader() is not first)
    eventually("an event gave the reason", lambda: any(
        each["kind"] == "hand-over" and each["isAutomatic"] and "disk" in each["reasons"][0]
        for each in events(site)))
    found_slow(site, first, "disk")
    rules.unlink()

    paused = next(node for node in site.nodes if node not in (first, site.leader()))
    with repeating(lambda: stutter(paused)):
        found_slow(site, paused, "held up")
    eventually("no node was slow any more", lambda: not conditions(site, "node-slow"))

    # From now on, learning would take longer than this test waits.
    site.options["environment"] |= {"HOLDFAST_SLOW_LEARNING_MILLISECONDS": "3600000"}
    for node in site.nodes:
        node.kill()
    (port,), (hidden, *others) = free_ports(), site.nodes
    with contextlib.closing(Link()) as link:
        link.to(f"127.0.0.1:{port}", int(hidden.endpoint.split(":")[1]))
        hidden.start(world.program, **site.options | {"arguments": ["--listen", f"127.0.0.1:{port}"]})
        for node in others:
            site.start(node)
        site("cluster", "transfer-leader", others[0].number)
        link.delay = DELAY / 2
        found_slow(site, hidden, "network")


@pytest.mark.long
def test_a_busy_machine_raises_nothing(world):
    """Writers keep the leader busy, and other processes want all processors. No node is slow."""
    site = world.site(3, settings=SETTINGS | {"slowSampleMilliseconds": 100})
    eventually("all nodes had learned", lambda: all(map(has_learned, site.nodes)))
    burners = [world.spawn([sys.executable, "-c", "while True: pass"]) for _ in range(2 * os.cpu_count())]
    load = site.begin("bench", "put", "--clients", 64, "--seconds", 600)
    begun = time.time() * 1000

    def has_taken_a_whole_window():
        points = last_hour(site)
        return min(sum(each["node"] == node.number and each["timeMilliseconds"] > begun for each in points)
                   for node in site.nodes) > 120 / 15
    until("all nodes had taken 120 samples", has_taken_a_whole_window, 300, pause=1)
    same(load.process.poll(), None, "the status of the load is")
    for process in [*burners, load.process]:
        process.kill()
    expect(not any(each["isSlow"] for each in last_hour(site)), "a node was slow")
    same([each["text"] for each in events(site) if "slow" in each["text"]], [], "the events are")


def test_a_node_measures_itself_and_sees_its_disk_fill(world):
    """The vitals are those of the process, and a disk that is full within six hours is a condition."""
    world("serve", "--data", "none", "--slow-sample-milliseconds", 1, status="failure", says="must be from 10 to 60000")
    site = world.site(1, settings={"slowSampleMilliseconds": 10})
    node, disk = site.nodes[0], shutil.disk_usage(world.work)
    until("the disk was probed", lambda: "diskSeconds" in ask(site, "cluster.vitals")["vitals"][0])
    (vitals,) = ask(site, "cluster.vitals")["vitals"]
    same(vitals["diskBytes"], disk.total, "the size of the disk is")
    expect(1 << 20 < vitals["memoryBytes"] < min(node.memory_mib("VmHWM") << 20, vitals["memoryBytesMax"]), vitals)
    expect(0 < vitals["processorsMax"] <= len(os.sched_getaffinity(0)) and 0 <= vitals["processorShare"] <= 1, vitals)
    expect(10 < vitals["openFiles"] < vitals["openFilesMax"] and "networkSeconds" not in vitals, vitals)

    with open(world.work / "ballast", "wb") as ballast:
        def fill():
            """At this pace, the disk would be full in two hours."""
            os.posix_fallocate(ballast.fileno(), os.fstat(ballast.fileno()).st_size, disk.free // 72_000)
            time.sleep(0.1)
        with repeating(fill):
            (condition,) = eventually("the disk was filling", lambda: conditions(site, "disk-filling"))
    same((condition["severity"], condition["command"]), ("warning", "holdfast model list"), "the condition is")
    expect(any(each["requestsPerSecond"] > 0 for each in last_hour(site)), "no request was counted")
