"""An attack is a test that takes `cluster`. The attacks of a file share one cluster for as long as it stands."""

import resource
import types

import pytest

from harness.processes import end_all

from .target import Target

IS_LAST, HAS_STOOD = pytest.StashKey(), pytest.StashKey()


@pytest.fixture(scope="module")
def shared(turn, pytestconfig):
    """Holds the cluster of a file. The attacks may open as many connections as this machine allows."""
    usual, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    holder = types.SimpleNamespace(cluster=None)
    yield holder
    if holder.cluster:
        holder.cluster.close(pytestconfig.option.keep)
    end_all()
    resource.setrlimit(resource.RLIMIT_NOFILE, (usual, most))


@pytest.fixture
def cluster(request, program, work, random_seed, shared):
    if own := request.node.get_closest_marker("own_cluster"):
        target = Target(program, work, **own.kwargs)
    else:
        target, shared.cluster = shared.cluster or Target(program, work), None
    try:
        target.random.seed(random_seed)
        for node in filter(lambda node: node.runs, target.nodes):
            node.forget_peak()
        yield target
        if HAS_STOOD not in request.node.stash:
            target.check_traps()
    finally:
        if own or HAS_STOOD not in request.node.stash:
            target.close(request.config.option.keep)
        else:
            shared.cluster = target


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item, nextitem):
    item.stash[IS_LAST] = nextitem is None or nextitem.path != item.path


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item):
    """Follows an attack that has passed, as a part of its test. After the last attack of a file, all nodes restart."""
    item.funcargs["cluster"].judge(restarts=item.stash[IS_LAST] or bool(item.get_closest_marker("restarts")))
    item.stash[HAS_STOOD] = True
