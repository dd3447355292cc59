"""Retired versions, and the other things that scripts for the early release use."""

from harness.checks import expect, same
from harness.node import Node
from harness.ports import free_ports
from harness.waits import eventually


def test_a_retired_version_stays_until_it_is_deleted(world):
    """It is listed and readable, also after a compaction. Only `latest` passes over it."""
    place = ["--local", world.path("store")]
    for number in (1, 2):
        (world.work / "weights.bin").write_text(f"version {number}")
        world("model", "push", "m", "weights.bin", *place)
    for _ in range(2):
        same(world.json("model", "retire", "m@2", *place), {"name": "m", "state": "retired", "version": "2"}, "it says")
    same(world.json("key", "list", *place)["revision"], 3, "the revision is")
    world("key", "compact", 3, *place)
    same([each["retired"] for each in world.versions(*place).values()], [False, True], "the marks are")
    expect(world.json("model", "show", "m@2", *place)["retired"], "'model show' does not say that it is retired")
    same(world.pull("m@2", *place), {"weights.bin": b"version 2"}, "the retired version has")
    same(world.pull("m", *place), {"weights.bin": b"version 1"}, "the latest version has")
    same([each["version"] for each in world.json("model", "list", "m@latest", *place)["models"]], ["1"], "latest is")
    world("model", "retire", "m", *place, status=64, says="m@VERSION")
    world("model", "retire", "m@3", *place, status=3)
    world("model", "delete", "m@2", *place)
    same(list(world.versions(*place)), ["m@1"], "the versions are")
    world("model", "undelete", "m@2", *place)
    expect(world.versions(*place)["m@2"]["retired"], "it has come back without its mark")


def test_several_first_members_need_a_secret(world):
    world("node", "format", "--data", world.path("node"), "--id", 1, "--cluster", "c",
          "--members", "1=127.0.0.1:1,2=127.0.0.1:2", status=64, says="--secret-file")


def test_no_directory_gets_a_version_of_the_early_release(world):
    """A node that is held back to feature version 3 stays at 1, and does not pass for an early one."""
    node = Node(1, *free_ports(), world.path("held-back"))
    node.start(world.program, arguments=["--listen", node.endpoint, "--feature-version-max", "3"])
    token = node.directory / "admin.token"
    eventually("the node had a token", lambda: token.exists() and token.read_text())
    world("key", "put", "kept", "yes", "--endpoint", node.endpoint, HOLDFAST_TOKEN=token.read_text().strip())
    node.kill()
    expect((node.directory / "identity").read_text().startswith("holdfast identity 1\n"), "the directory was sealed")
    same(world.keys("--local", node.directory), {"kept": "yes"}, "the keys are")
