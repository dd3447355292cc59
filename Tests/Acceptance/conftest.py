"""The options, the order and the fixtures of all suites. With pytest-xdist, each worker runs one test at a time."""

import argparse
import fcntl
import functools
import inspect
import os
import pathlib
import pickle
import random
import shutil
import signal
import sys
import tempfile

import pytest

from harness.checks import IS_SHORT, LEFT_OUT, Broken, expect
from harness.libraries import STAND_IN, compiled
from harness.paths import built_program
from harness.processes import end_all
from harness.world import World, make_seed


def pytest_addoption(parser):
    group = parser.getgroup("holdfast")
    group.addoption("--seed", type=int, metavar="N", help="draws the same random choices again")
    group.addoption("--keep", action="store_true", help="leaves logs, data directories and repositories")
    group.addoption("--only", action="append", metavar="NAME", help="a part of a test's name, or a file without .py")
    group.addoption("--list", action="store_true", help="prints each test with its rule, and runs none")
    group.addoption("--years", type=int, default=0, metavar="N", help="opens the released stores as in N years")
    group.addoption("--suites", help=argparse.SUPPRESS)


# --- one run: all workers have the same seed and the same directory


def pytest_configure(config):
    # pytest then tears the fixtures down, and these end their processes.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
    if hasattr(config, "workerinput"):
        config.option.seed, config.work = config.workerinput["seed"], pathlib.Path(config.workerinput["work"])
        return
    if config.option.seed is None:
        config.option.seed = random.randrange(1 << 32)
    config.work = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-harness-"))


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node):
    node.workerinput.update(seed=node.config.option.seed, work=str(node.config.work))


def pytest_report_header(config):
    return f"seed {config.option.seed}"


def pytest_unconfigure(config):
    end_all()
    if hasattr(config, "workerinput"):
        return
    if config.option.keep:
        print(f"logs and data are in {config.work}", file=sys.stderr)
    else:
        shutil.rmtree(config.work, ignore_errors=True)


# --- which tests run, and in which order


def name_of(item):
    """Such as "boundary-raft-vote" for `test_boundary_raft[vote]`. It names the test's directory, and seeds it."""
    return item.name.removeprefix("test_").replace("_", "-").replace("[", "-").removesuffix("]")


def rank(item):
    first = getattr(sys.modules.get(item.module.__package__), "FIRST", [])
    return item.path.parent, first.index(item.path.stem) if item.path.stem in first else len(first)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    if names := config.option.only:
        items[:] = [item for item in items
                    if any(name.replace("_", "-") in name_of(item) or name == item.path.stem for name in names)]
    items.sort(key=rank)
    for item in items:
        item.extra_keyword_matches.add(name_of(item))
        if IS_SHORT and item.get_closest_marker("long"):
            item.add_marker(pytest.mark.skip(reason=LEFT_OUT))


def pytest_runtestloop(session):
    if not session.config.option.list or session.testsfailed:
        return None
    for item in session.items:
        # A test that gets its check as a parameter has the rule of that check.
        parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
        rule = next(filter(inspect.isfunction, parameters), item.function).__doc__ or ""
        print(f"{name_of(item)}: {' '.join(rule.split())}")
    return True


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    """With HOLDFAST_EVERY_SUITE=1, a test fails if this machine cannot run it."""
    report = (yield).get_result()
    is_left_out = IS_SHORT and item.get_closest_marker("long")
    if report.skipped and not is_left_out and os.environ.get("HOLDFAST_EVERY_SUITE") == "1":
        report.outcome = "failed"
        report.longrepr = f"HOLDFAST_EVERY_SUITE=1 is set, but the test cannot run. {report.longrepr[2]}"


@pytest.fixture(scope="module", autouse=True)
def turn(request):
    """A file with the mark `alone` waits until no other worker runs a test."""
    with open(request.config.work / "turns", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX if request.node.get_closest_marker("alone") else fcntl.LOCK_SH)
        yield


# --- what a test gets


@pytest.fixture(scope="session")
def program(request):
    try:
        return built_program()
    except Broken as broken:
        request.session.shouldfail = why = str(broken)
    pytest.fail(why, pytrace=False)


@pytest.fixture(scope="session")
def scratch(pytestconfig):
    """A directory for what this worker makes once."""
    return pathlib.Path(tempfile.mkdtemp(prefix="worker-", dir=pytestconfig.work))


@pytest.fixture(scope="session")
def find_seed(program, scratch, pytestconfig):
    """The first worker that needs the seed makes it for all."""
    @functools.cache
    def find():
        with open(pytestconfig.work / "seed", "a+b") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            if not os.fstat(file.fileno()).st_size:
                pickle.dump(make_seed(World(program, scratch / "seed")), file)
            file.seek(0)
            return pickle.load(file)
    return find


@pytest.fixture
def work(request):
    """The path of the test's directory, which is not there yet."""
    return request.config.work / name_of(request.node)


@pytest.fixture
def random_seed(request):
    return f"{request.config.option.seed} {name_of(request.node)}"


@pytest.fixture
def new_world(program, work, scratch, find_seed, monkeypatch):
    """Its program puts a small file into backups in place of itself. See `World.use_real_program`."""
    stand_in = scratch / "stand-in"
    stand_in.write_text("This file stands in for the program.\n" * 2000)
    monkeypatch.setenv("LD_PRELOAD", str(compiled(STAND_IN, scratch, "-DKEEPS_HOST_NAME")))
    monkeypatch.setenv("HOLDFAST_STAND_IN", str(stand_in))
    # The leader tests a new bucket, so the nodes need this too. See `World.use_whole_probe`.
    monkeypatch.setenv("HOLDFAST_S3_TEST_OBJECTS", "10")
    return World(program, work, find_seed)


@pytest.fixture
def world(new_world, random_seed, pytestconfig):
    """The test fails if a node or a gateway has ended by itself."""
    new_world.random.seed(random_seed)
    yield new_world
    try:
        ended = new_world.close()
    finally:
        end_all()
        if not pytestconfig.option.keep:
            shutil.rmtree(new_world.work, ignore_errors=True)
    expect(not ended, "; ".join(ended))
