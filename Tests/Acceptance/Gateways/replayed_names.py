"""A replay of lost deletions and moves undoes nothing that the new primary has done."""

import pytest

from harness.checks import same
from harness.doors import node_door
from harness.fake_hub import FakeHub
from harness.pairs import await_site, await_standby, follow

from .slow_upstream import NAME, imports


def lose_and_replay(world, shared, lost, meanwhile):
    """Calls the first two functions with the old primary, and the last with the new one, which it returns."""
    old, new = world.site(), world.site()
    follow(new, old)
    new.token = old.token
    shared(old)
    await_standby(old, new)
    new.kill_all()
    lost(old)
    old.kill_all()
    new.start_all()
    new("site", "promote", "--force", "--accept-loss", "unknown")
    meanwhile(new)
    old.start_all()
    await_site(old, "fenced", lambda status: status["role"] == "fenced")
    old("site", "rejoin")
    await_standby(new, old)
    old("site", "orphans", "replay", "--if-unchanged")
    return new


def test_a_replayed_deletion_leaves_the_files_that_a_new_commit_shares(world):
    hub, files = FakeHub(world), {"README.md": b"1", "w.bin": bytes(20_000), "w.onnx": b"1"}
    first = hub.commit(NAME, files)

    def import_next(site):
        hub.commit(NAME, files | {"README.md": b"2", "w.onnx": b"2"})
        imports(site, hub, "--exclude", "*.onnx")

    new = lose_and_replay(world, lambda site: imports(site, hub),
                          lambda site: site("model", "delete", f"{NAME}@{first}"), import_next)
    node_door(new).get(f"/{NAME}/resolve/{hub.branches[NAME, 'main']}/w.bin")
    same(new.versions(), {}, "the whole versions are")


@pytest.mark.parametrize("verb", ["retire", "delete"])
def test_a_replayed_move_brings_back_no_version_that_the_primary_has_withdrawn(world, verb):
    def push(site):
        for version in ("v1", "v2"):
            site.publish(f"org/m@{version}", content={"f": version.encode()})

    def move(site): node_door(site).request("POST", "/api/repos/move", {"fromRepo": "org/m", "toRepo": "org/n"})

    new = lose_and_replay(world, push, move, lambda site: site("model", verb, "org/m@v2"))
    same(node_door(new).get("/org/n/resolve/main/f").body, b"v1", "main has")
