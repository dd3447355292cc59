"""Other people's clients. Cluster/real_clients.py installs them, also for the quickstart and the examples."""

import sys

from harness.paths import REPOSITORY

sys.path.append(str(REPOSITORY / "Cluster"))
from real_clients import CACHE, Missing, call, find, provide_all

__all__ = ["CACHE", "Missing", "call", "find", "provide_all"]
