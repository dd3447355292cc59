"""Today's program against the records of each release. README.md describes these records."""

import time

import pytest

from . import archives, early, opening
from .fixed_world import HERE, YEAR

RELEASES = sorted({path.parent for path in HERE.glob("*/*.json")
                   if not path.parent.name.startswith(".") and path.parent != early.FOLDER})


def recorded(names):
    """Each release with each of these records, if it has that. A release has no record of what came after it."""
    return [(folder, name) for folder in RELEASES for name in names if (folder / f"{name}.json").exists()]


def stores():
    """Two tests of one store are far apart, because they take turns at its addresses."""
    checks = {check.__name__: check for check in opening.STORES}
    return [pytest.param(folder, checks[name], years, id=f"{folder.name}-{name}-opens-{when}")
            for when, years in (("today", 0), ("in-five-years", 5)) for folder, name in recorded(checks)]


@pytest.mark.parametrize("check", early.CHECKS, ids=lambda check: f"{early.FOLDER.name}-{check.__name__}")
def test_early(world, check):
    """Today's program upgrades this store of the early release."""
    check(world)


@pytest.mark.parametrize("folder, check, years", stores())
def test_store(world, pytestconfig, folder, check, years):
    """Today's program opens this store of the release."""
    record = archives.unpack(folder, check.__name__, world.work)
    years += pytestconfig.getoption("years")
    # The clock of this machine may be behind that of the machine that wrote the store.
    if years or time.time() < record["writtenSeconds"]:
        world.set_clock(max(time.time(), record["writtenSeconds"]) + years * YEAR)
    check(world, record)


@pytest.mark.parametrize("folder, name, check", [
    pytest.param(folder, name, check, id=f"{folder.name}-{check.__name__}")
    for name, check in opening.PASSING for folder, _ in recorded([name])])
def test_upgrade(world, folder, name, check):
    """Today's program goes on with what was under way a minute ago."""
    record = archives.unpack(folder, name, world.work)
    world.set_clock(record["writtenSeconds"] + 60)
    check(world, record)
