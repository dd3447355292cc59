"""Empty nodes join a restored cluster with nothing but its secret, as pods do."""

import os

import pytest

from harness.checks import same
from harness.node import Node
from harness.ports import free_ports
from harness.sites import Site
from harness.waits import eventually


@pytest.mark.parametrize("kind", ["backup", "snapshot"])
def test_empty_nodes_join_a_restored_cluster_by_its_secret(world, kind):
    """They wait for the restored node, and start no cluster of their own. The second restore reuses the secret."""
    site, secret = world.site(), world.path("secret")
    secret.write_text(os.urandom(32).hex() + "\n")
    site.write("key")
    site.publish("m@1")
    for count in (1, 3):
        if kind == "backup":
            site.adopt(place := world.folder(), name=f"of-{count}")
            source = [site.back_up("--repository", f"of-{count}")["id"], *place.options]
        else:
            site("snapshot", "save", file := world.path("snapshot"))
            source = [file]
        nodes = [Node(number, port, world.path("pod")) for number, port in enumerate(free_ports(count), 1)]
        restored = nodes[-1]
        world(kind, "restore", *source, "--data", restored.directory, "--listen", restored.endpoint,
              "--secret-file", secret)
        site = Site(world, nodes, (restored.directory / "admin.token").read_text().strip(), site.state)
        for node in nodes:
            together = ["--secret-file", secret, "--join", ",".join(each.endpoint for each in nodes)]
            node.start(world.program, arguments=["--listen", node.endpoint, *(together if count > 1 else [])])
            if node is not restored:
                eventually("the empty node waited", lambda node=node: "This node waits" in node.log.read_text())
        eventually("all nodes voted", lambda site=site, count=count: [
            each["role"] in ("leader", "follower") for each in site.status()["nodes"]] == [True] * count)
        site("cluster", "status", "--wait", "complete")
        site.holds(site.state)
    restored.kill()
    site.status()
    same(site.pull("m@1"), site.state.models["m@1"], "without the restored node, the files are")
