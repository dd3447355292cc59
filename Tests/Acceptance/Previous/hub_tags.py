"""The tags and commits that Hub clients have made with the previous release, whose tags are versions."""

from harness.checks import same
from harness.doors import node_door
from harness.hub_commits import commit, inline

from .evicted import restart
from .rolling import await_features, previous

API = "/api/models/org/m"


def histories(door):
    return [[each["id"] for each in door.get(f"{API}/commits/{word}").json] for word in ("main", "dev", "free", "used")]


def test_histories_stay_and_a_tag_goes_with_its_version_unless_a_branch_needs_that(world):
    with previous(world) as old:
        site = old.site()
        await_features(site)
        site.publish("org/m@v1", content={"f": b"pushed"})
        door = node_door(site)
        commit(door, "org/m", inline("f", b"first"))
        for tag in ("free", "used"):
            door.request("POST", f"{API}/tag/main", {"tag": tag})
        for branch in ("dev", "prod"):
            door.request("POST", f"{API}/branch/{branch}", {"startingPoint": "used"})
        for branch in ("dev", "main"):
            commit(door, "org/m", inline("f", branch.encode()), branch=branch)
        before = histories(door)

        site.world = world
        restart(site, site.nodes[0], world)
        await_features(site)
        door = node_door(site)
        same(histories(door), before, "the histories are")
        door.request("DELETE", f"{API}/tag/used", status=409)
        door.request("POST", f"{API}/branch/new", {"startingPoint": "free"})
        door.request("DELETE", f"{API}/tag/free")
        door.get("/org/m/resolve/free/f", status=404)
        door.request("POST", f"{API}/tag/main", {"tag": "free"})
        same([door.get(f"/org/m/resolve/{word}/f").body for word in ("free", "used", "new")],
             [b"main", b"first", b"first"], "the refs have")
