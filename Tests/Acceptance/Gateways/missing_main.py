"""A model that has lost its `main` looks neither empty nor absent, because clients take both for a success."""

from harness.checks import same
from harness.doors import node_door
from harness.fake_hub import FakeHub
from harness.hub_commits import commit, inline

from .names import NAME, imports
from .replayed_names import lose_and_replay


def delete_main(site, name):
    for branch in ("dev", "main"):
        commit(node_door(site), name, inline("f", branch.encode()), branch=branch)
    site("model", "delete", f"{name}@latest")


def test_neither_a_replay_nor_a_move_makes_a_deleted_main_empty(world):
    site = lose_and_replay(world, lambda site: None, lambda site: delete_main(site, "t/replayed"), lambda site: None)
    door = node_door(site)
    delete_main(site, "t/deleted")
    commit(door, "t/begun", inline("f", b"dev"), branch="dev")
    for name in ("t/deleted", "t/begun"):
        door.request("POST", "/api/repos/move", {"fromRepo": name, "toRepo": f"{name}2"})
    for name, status in (("t/replayed", 404), ("t/deleted2", 404), ("t/begun2", 200)):
        door.get(f"/api/models/{name}", status=status)
        same(door.get(f"/{name}/resolve/dev/f").body, b"dev", "the branch has")


def test_a_model_without_a_latest_version_is_no_empty_folder_and_can_be_deleted(world):
    hub, site = FakeHub(world), world.site()
    sha, door = hub.commit(NAME, {"f": b"fetched", "g": b"never read"}), node_door(site)
    imports(site, hub, NAME, "--include", "f")
    site.publish(f"{NAME}@1")
    site("model", "retire", f"{NAME}@1")
    door.get(f"/models?list-type=2&prefix={NAME}@latest/", status=404)
    site("model", "delete", f"{NAME}@1")
    door.get(f"/{NAME}/resolve/{sha}/f")
    door.request("DELETE", "/api/repos/delete", {"name": NAME})
    door.get(f"/{NAME}/resolve/{sha}/f", status=404)


def test_a_later_branch_does_not_make_a_deleted_main_empty(world):
    site = world.site()
    door = node_door(site)
    door.request("POST", "/api/repos/create", {"name": "t/m"})
    for branch in ("dev", "later"):
        door.request("POST", f"/api/models/t/m/branch/{branch}", {})
    delete_main(site, "t/m")
    commit(door, "t/m", inline("f", b"1"), branch="later")
    door.get("/api/models/t/m/tree/main", status=404)


def test_deleting_a_name_that_means_a_pushed_model_does_not_take_the_fetched_one(world):
    hub, site = FakeHub(world), world.site()
    sha, door = hub.commit(NAME, {"f": b"fetched"}), node_door(site)
    imports(site, hub, NAME)
    site.publish(f"{NAME.upper()}@1")
    door.request("DELETE", "/api/repos/delete", {"name": NAME}, status=400)
    same(site.pull(f"{NAME}@{sha}"), {"f": b"fetched"}, "the fetched commit has")
