"""The tests of this suite get a `FixedWorld`."""

import pytest

from .fixed_world import FixedWorld, build_tools


@pytest.fixture(scope="session")
def tools(program, scratch):
    (scratch / "released").mkdir()
    return build_tools(program, scratch / "released")


@pytest.fixture
def new_world(tools, work):
    return FixedWorld(tools, work)
