"""Empty nodes join a restored cluster with nothing but its secret, as pods do."""

import os

import pytest

from harness.checks import expect, same
from harness.commands import new_token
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


def test_the_command_that_a_restore_prints_adds_nodes_by_the_secret(world):
    site, secret = world.site(), world.path("secret")
    secret.write_text(os.urandom(32).hex())
    site.write("key")
    site("snapshot", "save", "saved.hfs")
    first, *others = [Node(number, port, world.path("pod")) for number, port in enumerate(free_ports(3), 1)]
    world("snapshot", "restore", "saved.hfs", "--data", first.directory, "--listen", first.endpoint,
          "--secret-file", secret, says=f"--listen HOST --join HOST1,HOST2,HOST3 --secret-file {secret}")
    restored = Site.of_restored(world, first)
    restored.nodes += others
    for node in others:
        node.start(world.program, arguments=["--listen", node.endpoint, "--join", restored.endpoints,
                                             "--secret-file", secret])
    eventually("all nodes voted", lambda: [
        each["role"] in ("leader", "follower") for each in restored.status()["nodes"]] == [True] * 3)
    restored.holds(site.state)


def test_a_revoked_secret_is_refused_and_its_unfinished_restore_starts_no_cluster(world):
    site, secret, node = world.site(), world.path("secret"), Node(1, *free_ports(), world.path("first"))
    secret.write_text(os.urandom(32).hex())
    site("snapshot", "save", "old.hfs")
    world("snapshot", "restore", "old.hfs", "--data", node.directory, "--listen", node.endpoint,
          "--secret-file", secret)
    site = Site.of_restored(world, node)
    first_id = site.json("access", "whoami")["token"]["id"]
    site.token = new_token(site, "me", "administrator")
    site("access", "token", "revoke", first_id)
    site("snapshot", "save", "new.hfs")
    first, *others = nodes = [Node(number, port, world.path("pod")) for number, port in enumerate(free_ports(3), 1)]
    world("snapshot", "restore", "new.hfs", "--data", first.directory, "--secret-file", secret, status=2,
          says="was revoked")

    def start(node, prefix=()):
        node.start(world.program, prefix=prefix, arguments=[
            "--listen", node.endpoint, "--secret-file", secret, "--join", ",".join(each.endpoint for each in nodes)])
    try:
        for node in others:
            start(node)
            eventually("the empty node waited", lambda node=node: "This node waits" in node.log.read_text())
        # A slow disk gives the others time to look at the first node before it refuses its directory.
        start(first, ["strace", "-f", "-o", "/dev/null", "-P", str(first.directory / "restoring"), "-e",
                      "inject=%%stat:delay_enter=1500000"])
        eventually("the first node ended", lambda: first.ended)
        expect("part of a restore" in first.log.read_text(), first.log.read_text())
        same([(node.directory / "identity").exists() for node in others], [False, False], "that they have founded is")
    finally:
        for node in nodes:
            node.kill()


def test_empty_nodes_join_a_recovered_cluster_that_never_met_its_third_member(world):
    """That cluster still had the secret's authority. The survivor must leave it before its first start."""
    site = Site(world)
    site.format(3)
    survivor, *others = site.nodes
    for node in site.nodes[:2]:
        site.start(node)
    site.status()
    site.write("key")
    for node in site.nodes:
        node.kill()
    authority = (survivor.directory / "ca.pem").read_bytes()
    world("cluster", "recover", "--from-survivors", "--data", survivor.directory, "--yes")
    expect((survivor.directory / "ca.pem").read_bytes() != authority, "the survivor has the secret's authority")
    for node in others:
        node.remove()
    for node in (*others, survivor):
        node.start(world.program, arguments=["--listen", node.endpoint, "--secret-file", site.work / "secret", "--join",
                                             site.endpoints])
    eventually("all nodes voted", lambda: [
        each["role"] in ("leader", "follower") for each in site.status()["nodes"]] == [True] * 3)
    site.holds(site.state)


def test_a_first_member_that_has_lost_its_disk_does_not_found_again(world):
    """The third has never run. If the other two founded, they could elect a leader without the first one's writes."""
    site = Site(world)
    site.format(3)
    first, second, third = site.nodes
    for node in (first, second):
        site.start(node)
    site.status()
    site.write("key")
    second.kill()
    try:
        for node in (second, third):
            node.remove()
            node.start(world.program, arguments=["--listen", node.endpoint, "--secret-file", site.work / "secret",
                                                 "--join", site.endpoints])
        eventually("the second node chose", lambda: any(
            text in second.log.read_text() for text in ("asks to join", "All first members are new")))
        expect("All first members are new" not in second.log.read_text(), "the second node has founded again")
    finally:
        for node in site.nodes:
            node.kill()
