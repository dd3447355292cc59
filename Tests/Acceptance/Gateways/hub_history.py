"""The history of a branch has its true commits, and a file has its true last commit or none."""

from harness.checks import same
from harness.doors import node_door
from harness.hub_commits import commit, inline
from harness.small_models import folder

API = "/api/models/org/m"


def put(door, path, data, **more): return commit(door, "org/m", inline(path, data), **more).json["commitOid"]


def history(door, branch="main"): return [each["id"] for each in door.get(f"{API}/commits/{branch}").json]


def last_commit(door, path, branch="main"):
    entry = door.request("POST", f"{API}/paths-info/{branch}", {"paths": [path], "expand": True}).json[0]
    return entry.get("lastCommit", {}).get("id")


def test_neither_a_retired_version_nor_a_backport_becomes_the_parent_of_a_commit(world):
    door = node_door(site := world.site())
    good = put(door, "w", b"good")
    put(door, "w", b"evil")
    site("model", "retire", "org/m@2")
    site("model", "push", "org/m@v0.9", folder(world, {"w": b"backport"}), "--no-latest")
    card = put(door, "README.md", b"card")
    same([history(door), last_commit(door, "w")], [[card, good], good], "the history and the last commit are")


def test_a_deletion_neither_cuts_a_history_nor_credits_files_to_another_commit(world):
    door = node_door(site := world.site())
    first = put(door, "w", b"weights")
    door.request("POST", f"{API}/tag/main", {"tag": "best"})
    door.request("POST", f"{API}/branch/dev", {"startingPoint": "best"})
    second = put(door, "README.md", b"dev", branch="dev")
    door.request("DELETE", f"{API}/tag/best")
    same([history(door, "dev"), last_commit(door, "w", "dev")], [[second, first], first], "after the tag, dev has")
    third = put(door, "README.md", b"main")
    site("model", "delete", "org/m@1")
    same([history(door), last_commit(door, "w")], [[third], None], "after the first commit, main has")
    site("model", "delete", "org/m", "--all", "--force")
    anew = put(door, "w", b"anew")
    same([history(door), last_commit(door, "w")], [[anew], anew], "after the whole model, main has")
