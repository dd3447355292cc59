"""Where workers check, a version stays out until one of them passes it, whatever restarts meanwhile."""

import shutil
import signal

import pytest

from harness.checks import same
from harness.folders import files_in
from harness.waits import eventually, until

from .follower_life import MODEL, PROD, has, move, release
from .following import PATIENCE, Follower, python
from .rollouts import LOAD, SETTLE

LACK = "No reader is there to check it"
# It passes version 1, and does to any other what its last argument says.
WORKER = """
    import os, signal, sys, time, holdfast
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    def check(model):
        if model.version == "1" or sys.argv[4] == "pass": return True
        if sys.argv[4] == "die": os._exit(7)
        if sys.argv[4] == "leave":
            os.kill(os.getpid(), signal.SIGTERM)
            time.sleep(3600)
        if sys.argv[4] == "hang":
            time.sleep(3600)
        return False, "nonsense"
    for model in holdfast.connect().follow(sys.argv[1], sys.argv[2], check=check):
        open(sys.argv[3], "a").write(model.version)
    """


def start_worker(site, directory, deed):
    seen = site.world.path("seen")
    worker = python(site, WORKER, PROD, directory, seen, deed)
    until("the worker had a version", seen.exists, PATIENCE)
    return worker


@pytest.fixture
def site(world):
    site = world.site()
    release(site, "1")
    for version in "23":
        site.publish(f"{MODEL}@{version}")
    return site


@pytest.mark.parametrize("is_rolled_out", [True, False])
def test_a_follower_that_stops_with_its_worker_does_not_spare_the_version_its_check(world, site, is_rolled_out):
    directory = world.path("followed")
    worker = start_worker(site, directory, "leave")
    if is_rolled_out:
        python(site, SETTLE + "\n        settle()").end()
        site("model", "rollout", "start", MODEL, "prod", "2", "--soak", 0, "--no-wait")
    else:
        move(site, "2")
    worker.end()
    follower = Follower(site, PROD, directory)
    follower.wait("failed", version="2", says=LACK)
    has(follower, site, "1")
    start_worker(site, directory, "pass")
    follower.serves("2")
    if is_rolled_out:
        site("model", "rollout", "status", MODEL, "prod", "--wait", says="is done")


def test_a_version_that_kills_its_workers_is_not_loaded_for_ever(world, site):
    directory = world.path("followed")
    worker = start_worker(site, directory, "die")
    move(site, "2")
    for _ in range(2):
        same(worker.process.wait(PATIENCE), 7, "the worker has ended with")
        worker = python(site, WORKER, PROD, directory, world.path("seen"), "die")
    until("it was refused", lambda: "killed workers 2 times" in site("model", "serving", "--json").text, PATIENCE)
    same(worker.process.poll(), None, "the status of the last worker is")
    same(files_in(directory / "current"), site.written.models[f"{MODEL}@1"], "the directory has")


def test_the_refusal_of_a_first_version_outlasts_a_restart(world, site):
    directory = world.path("followed")
    move(site, "2")
    python(site, WORKER, PROD, directory, world.path("seen"), "refuse").end(1, says="is no verdict")
    for _ in range(2):
        follower = Follower(site, PROD, directory)
        follower.wait("failed", version="2", says=LACK)
        follower.kill()
    same((directory / "current").exists(), False, "that a version is in force is")


def test_a_version_waits_while_no_worker_checks(world, site):
    """One has killed the worker. The next is rolled out and then set, until somebody gives up the checks."""
    follower = Follower(site, PROD)
    follower.serves("1")
    start_worker(site, follower.directory, "die")
    for version, deadline, reason in (("2", "1h", "died during its check"), ("3", 8, LACK)):
        python(site, SETTLE + "\n        settle()").end()
        site("model", "rollout", "start", MODEL, "prod", version, "--soak", 0, "--deadline", deadline, status=1,
             says=reason)
    follower.stop()
    move(site, "3")
    site("model", "follow", PROD, follower.directory, "--once", says=LACK)
    has(follower, site, "1")
    shutil.rmtree(follower.directory / ".holdfast/checkers")
    site("model", "follow", PROD, follower.directory, "--once")
    has(follower, site, "3")


def test_a_rollback_does_not_bring_a_refused_version(world, site):
    """The check refuses version 2. Each version is loaded once, and the loop gets what was loaded."""
    follower = Follower(site, PROD, None, "--check-every", 0.05)
    follower.serves("1")
    python(site, """
        import sys, time, holdfast
        store, loads, probes = holdfast.connect(), [], []
        def load(model):
            loads.append(model.version)
            return [model.version]
        def check(engine):
            probes.append(engine)
            return engine != ["2"]
        def wait(condition):
            while not condition(): time.sleep(0.05)
        def has_error(): return any(each.error for each in store.serving().followers)
        engines = store.follow(sys.argv[1], sys.argv[2], load=load, check=check)
        first = next(engines)
        wait(lambda: len(probes) > 3)
        assert all(each is first for each in probes), probes
        store.set_alias("team/model", "prod", 2)
        wait(has_error)
        store.set_alias("team/model", "prod", 3)
        assert next(engines) == ["3"]
        wait(lambda: not has_error())
        store.rollback("team/model", "prod")
        wait(has_error)
        assert loads == ["1", "2", "3"], loads
        assert next(store.follow(sys.argv[1], sys.argv[2], load=load, check=check)) == ["3"]
        """, PROD, follower.directory).end()
    has(follower, site, "3")
    site("model", "rollback", MODEL, "prod")
    follower.serves("1")
    same([event["version"] for event in follower.events if event["event"] == "switched"], ["3", "1"], "it took")


def test_a_slow_load_of_a_late_worker_is_no_failed_check(world, site):
    """The worker joins in the soak, and loads until the follower has asked it five times."""
    follower = Follower(site, PROD, None, "--check-every", 0.1)
    follower.serves("1")
    python(site, SETTLE + "\n        settle()").end()
    site("model", "rollout", "start", MODEL, "prod", "2", "--soak", "1h", "--no-wait")
    follower.serves("2")
    worker = python(site, """
        import contextlib, pathlib, signal, sys, time, holdfast
        def load(model):
            questions = set()
            while len(questions) < 5:
                with contextlib.suppress(FileNotFoundError):
                    questions.add(pathlib.Path(sys.argv[2], ".holdfast/question").read_text())
                time.sleep(0.02)
            return model.version
        engines = holdfast.connect().follow(sys.argv[1], sys.argv[2], load=load)
        pathlib.Path(sys.argv[3]).write_text(next(engines))
        signal.pause()
        """, PROD, follower.directory, world.work / "seen")
    until("the worker had loaded", (world.work / "seen").exists, PATIENCE)
    eventually("the follower was healthy", lambda: site.json("model", "serving")["followers"][0].get("isAhead"))
    same(site.json("model", "rollout", "status", MODEL, "prod")["state"], "running", "the rollout is")
    worker.process.kill()


def test_a_worker_that_is_first_asked_during_the_soak_counts_after_a_restart(world, site):
    follower = Follower(site, PROD, None, "--check-every", 0.1)
    follower.serves("1")
    python(site, SETTLE + "\n        settle()").end()
    site("model", "rollout", "start", MODEL, "prod", "2", "--soak", "1h", "--no-wait")
    follower.serves("2")
    worker = python(site, WORKER, PROD, follower.directory, world.path("seen"), "hang")
    until("the worker was asked", (follower.directory / ".holdfast/question").exists, PATIENCE)
    # Frozen, the worker cannot take the follower's place.
    worker.process.send_signal(signal.SIGSTOP)
    follower.stop()
    for file in follower.directory.glob(".holdfast/checkers/*"):
        file.unlink()  # As a worker does that exits in order.
    worker.process.kill()
    worker.process.wait()
    Follower(site, PROD, follower.directory, "--check-every", 0.1)
    site("model", "rollout", "status", MODEL, "prod", "--wait", status=1, says="have ended")


@pytest.mark.parametrize("way", ["abort", "set"])
def test_the_way_back_needs_no_worker_after_a_crash(world, site, way):
    follower = Follower(site, PROD, None, "--exec", LOAD)
    follower.serves("1")
    worker = start_worker(site, follower.directory, "pass")
    if way == "abort":
        python(site, SETTLE + "\n        settle()").end()
        site("model", "rollout", "start", MODEL, "prod", "2", "--soak", "1h", "--no-wait")
    else:
        move(site, "2")
    follower.serves("2")
    (world.work / "wait-1").touch()
    if way == "abort":
        site.begin("model", "rollout", "abort", MODEL, "prod")
    else:
        move(site, "1")
    until("version 1 was loading", lambda: (world.work / "loads").read_text().split() == ["1", "2", "1"], PATIENCE)
    worker.process.send_signal(signal.SIGSTOP)
    follower.kill()
    worker.process.kill()
    worker.process.wait()
    (world.work / "wait-1").unlink()
    follower = Follower(site, PROD, follower.directory, "--exec", LOAD)
    same(follower.wait("ready")["version"], "1", "the first version is")
