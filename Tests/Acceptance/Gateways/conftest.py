"""The real clients of this suite. A test whose client cannot be installed is skipped."""

import os

import pytest

from harness.checks import IS_SHORT
from harness.clients import provide_all


@pytest.fixture(scope="session", autouse=True)
def clients(pytestconfig):
    """A whole run installs first, so that no test with a deadline shares the processors with an installer.

    One worker installs, and the others wait for its lock.
    """
    if not (pytestconfig.option.only or pytestconfig.option.keyword) and all(map(os.path.isdir, pytestconfig.args)):
        provide_all("hub2", "hub1", "hub036", "conda", *([] if IS_SHORT else ["torch"]))
