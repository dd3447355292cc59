"""A model that has lost its `main` looks neither empty nor absent, because clients take both for a success."""

from harness.checks import same
from harness.doors import node_door
from harness.fake_hub import FakeHub
from harness.hub_commits import commit, inline

NAME = "maker/m"


def delete_main(site, name):
    for branch in ("dev", "main"):
        commit(node_door(site), name, inline("f", branch.encode()), branch=branch)
    site("model", "delete", f"{name}@latest")


def test_a_move_does_not_make_a_deleted_main_empty(world):
    door = node_door(site := world.site())
    delete_main(site, "t/old")
    door.request("POST", "/api/repos/move", {"fromRepo": "t/old", "toRepo": "t/m"})
    door.get("/api/models/t/m", status=404)
    door.request("POST", "/api/models/t/m/branch/new", {}, status=404)
    same(door.get("/t/m/resolve/dev/f").body, b"dev", "the branch has")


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
    site("model", "import", f"hf://{NAME}", "--upstream", hub.url)
    site.publish(f"{NAME.upper()}@1")
    door.request("DELETE", "/api/repos/delete", {"name": NAME}, status=400)
    same(site.pull(f"{NAME}@{sha}"), {"f": b"fetched"}, "the fetched commit has")
