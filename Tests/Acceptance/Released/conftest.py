"""The tests of this suite get a `FixedWorld`."""

import pytest

from harness.paths import REPOSITORY

from .fixed_world import FixedWorld, build_tools

# This program runs in another Python.
collect_ignore = ["python_user.py"]


@pytest.fixture(scope="session")
def tools(program, scratch):
    (scratch / "released").mkdir()
    return build_tools(program, REPOSITORY / "Sources/Python", scratch / "released")


@pytest.fixture
def new_world(tools, work):
    return FixedWorld(tools, work)
