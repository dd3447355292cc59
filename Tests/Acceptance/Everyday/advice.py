"""What a cluster advises about its nodes, versions and uploads."""

import os

from harness.checks import expect, same
from harness.conditions import condition, no_condition
from harness.waits import eventually
from harness.wire import envelope, text, u8, u32, v


def test_a_version_that_no_node_has_is_named(world):
    """A wait for it ends, and both commands that the condition names mend it."""
    site = world.site()
    contents = [site.publish(version) for version in ("pushed@1", "deleted@1")]
    node = site.nodes[0]
    node.kill()
    for file in (node.directory / "chunks").rglob("*"):
        if file.is_file() and any(file.read_bytes() == content["0.bin"] for content in contents):
            file.unlink()
    site.start(node)
    site("cluster", "status", "--wait", "complete", "--timeout", 600, status=69,
         says="Waiting does not help. No node has all parts of deleted@1, pushed@1.")
    site("cluster", "status", says="holdfast model delete deleted@1 --now")
    site("model", "delete", "deleted@1", "--now")
    condition(site, "version-lost", says="of pushed@1.")
    site("cluster", "status", says="holdfast model push pushed DIR --version 1")
    site.publish("pushed@1", content=contents[0])
    site("cluster", "status", "--wait", "complete")
    no_condition(site, "version-lost")


def test_advice_about_nodes_fits_their_state(world):
    """A node that may be starting is not to be replaced, a ready cluster misses none, and a last member says so."""
    site = world.site(3)
    follower = next(node for node in site.nodes if node is not site.leader())
    follower.kill()
    eventually("the leader missed the node", lambda: b'"node-silent",severity="warning"} 1' in site(
        "node", "metrics", HOLDFAST_ENDPOINT=site.leader().endpoint).output)
    said = site("cluster", "status", says="unless it is just starting").text
    expect("replace" not in said, said)
    site.start(follower)
    said = site("cluster", "status", "--wait", "ready").text
    expect("does not answer" not in said and "only member" not in said, said)
    for node in site.nodes:
        node.kill()
    world("cluster", "recover", "--from-survivors", "--data", follower.directory, "--yes")
    site.start(follower)
    site("cluster", "status", "--wait", "ready", says="is the only member that is left")


def test_an_administrator_cannot_take_all_uploads(world):
    """The refusal says what to type, and another token can still push."""
    site = world.site()
    eventually("the cluster had its newest features", lambda: site.status()["featureVersion"] >= 4)
    site("access", "role", "set", "push", "push=team-a/*")
    token = site("access", "token", "create", "ci", "--role", "push").output.decode().strip()
    with site.connect() as connection:
        for _ in range(1024 // 32):
            uploads = [os.urandom(16) for _ in range(32)]
            begins = [u8(8) + upload + text("left") + u8(0) for upload in uploads]
            additions = [u8(9) + upload + v(0) + v(1) + os.urandom(32) for upload in uploads]
            for commands in (begins, additions):
                for command in commands:
                    connection.send(32, u32(30_000) + envelope(command))
                for _ in commands:
                    connection.receive(30)
    same(len(site.json("model", "uploads", "list")["uploads"]), 960, "the uploads of one token are")
    file = world.path("weights")
    file.write_bytes(b"weights")
    site("model", "push", "team-a/m", file, status=1, says="holdfast model uploads list")
    site("model", "push", "team-a/m", file, HOLDFAST_TOKEN=token)
    site("model", "delete", "team-a/m", "--all", "--force", HOLDFAST_TOKEN=token, status=77)
