"""A version that workers have begun to check stays out until one of them passes it, whatever restarts meanwhile."""

import signal

import pytest

from harness.checks import same
from harness.waits import until

from .follower_life import MODEL, PROD, has, move, release
from .following import PATIENCE, Follower, python
from .rollouts import LOAD, SETTLE

LACK = "No reader is there to check it again"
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
    if is_rolled_out:
        site("model", "rollout", "status", MODEL, "prod", "--wait", status=1, says=LACK)
    else:
        start_worker(site, directory, "pass")
        follower.serves("2")


def test_the_refusal_of_a_first_version_outlasts_a_restart(world, site):
    directory = world.path("followed")
    move(site, "2")
    python(site, WORKER, PROD, directory, world.path("seen"), "refuse").end(1, says="is no verdict")
    for _ in range(2):
        follower = Follower(site, PROD, directory)
        follower.wait("failed", version="2", says=LACK)
        follower.kill()
    same((directory / "current").exists(), False, "that a version is in force is")


def test_a_version_that_killed_the_worker_stays_out_until_a_rollback_names_it(world, site):
    """It is rolled out twice, and then the alias moves to it, away from it, and back."""
    follower = Follower(site, PROD)
    follower.serves("1")
    start_worker(site, follower.directory, "die")
    for reason in ("died during its check", LACK):
        python(site, SETTLE + "\n        settle()").end()
        site("model", "rollout", "start", MODEL, "prod", "2", "--soak", 0, status=1, says=reason)
    move(site, "3")
    follower.serves("3")
    move(site, "2")
    follower.wait("failed", version="2", says=LACK)
    follower.stop()
    site("model", "follow", PROD, follower.directory, "--once", says="was refused here")
    has(follower, site, "3")
    follower = Follower(site, PROD, follower.directory)
    move(site, "1")
    follower.serves("1")
    site("model", "rollback", MODEL, "prod")
    follower.serves("2")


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
