"""Boundary values in the requests about backups, at a cluster that has the repository that they name."""

import json

import pytest

from harness.waits import until

from .boundaries import prepare, send_forms
from .kinds import MESSAGES

# A leader runs 32 jobs at most, and refuses the others without a look at them.
AT_ONCE = 24


@pytest.mark.own_cluster(members=1)
def test_boundary_values_for_a_repository(cluster):
    """A leader with a repository outlives every boundary value, and its backup is whole afterwards."""
    prepare(cluster)
    url, key = f"file://{cluster.work}/repository", cluster.work / "backup.key"
    key.write_text(json.loads(cluster.run("backup", "init", url, "--name", "hostile", "--paused", "--json").stdout)["key"])
    cluster.run("backup", "run")
    for message in [each for each in MESSAGES if each.name.startswith("backup")]:
        forms = message.field.odd
        for first in range(0, len(forms), AT_ONCE):
            send_forms(cluster, message.purpose, message.kind, forms[first:first + AT_ONCE])
        until("the leader took jobs again", lambda: b"too many" not in cluster.run("backup", "list", check=False).stderr)
    cluster.run("backup", "verify", "--level", "drill", "--repository", url, "--key", key, place=())
