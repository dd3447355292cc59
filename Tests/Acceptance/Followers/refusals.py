"""A version that workers have begun to check stays out until one of them passes it, whatever restarts meanwhile."""

import pytest

from harness.checks import same
from harness.waits import until

from .follower_life import MODEL, PROD, has, move, release
from .following import PATIENCE, Follower, python
from .rollouts import SETTLE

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
        return False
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
    python(site, WORKER, PROD, directory, world.path("seen"), "refuse").end(1, says="returned False")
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
