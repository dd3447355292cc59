"""A write of a Hub client changes only the model, the branch and the files that it names."""

import concurrent.futures
import contextlib
import json
import signal
import subprocess
import time

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.hub_commits import commit, inline
from harness.links import Link
from harness.waits import until

API = "/api/models/org/m"


def read(door, revision, path="f"): return door.get(f"/org/m/resolve/{revision}/{path}").body


def means(site, door, content, when):
    """`main` and `latest` have this file `f`, for the Hub and the command line."""
    same([read(door, "main"), read(door, "latest"), site.pull("org/m")["f"]], [content] * 3, f"main and latest {when}")


def test_an_upload_in_another_letter_case_goes_to_the_model_that_exists(world):
    """It makes no second model, and keeps the other files."""
    site = world.site()
    site.publish("Acme/Tiny@1", content={"w": b"weights"})
    door = node_door(site)
    door.request("POST", "/api/repos/create", {"organization": "acme", "name": "tiny"}, status=409)
    commit(door, "acme/tiny", inline("notes", b"new"))
    same(list(site.versions()), ["Acme/Tiny@1", "Acme/Tiny@2"], "the versions")
    same(site.pull("Acme/Tiny"), {"w": b"weights", "notes": b"new"}, "the files")


def test_commits_do_not_upset_the_order_of_named_versions(world):
    """A commit stands behind the version that it follows, and before the next push."""
    site = world.site()
    site.publish("org/m@v1.0.0", content={"f": b"old"})
    door = node_door(site)
    for text in (b"first", b"second"):
        commit(door, "org/m", inline("README.md", text))
        same(site.pull("org/m"), {"f": b"old", "README.md": text}, "the latest files")
    site.publish("org/m@v1.1.0", content={"f": b"new"})
    means(site, door, b"new", "after the push")
    same(list(site.versions()), [f"org/m@v1.{rest}" for rest in ("0.0", "0.0-0.hub.1", "0.0-0.hub.2", "1.0")], "order")


def test_other_branches_and_tags_move_neither_main_nor_latest(world):
    """They make no alias `main` either, so a later push moves both."""
    site = world.site()
    for version in ("1", "2"):
        site.publish(f"org/m@{version}", content={"f": version.encode()})
    door = node_door(site)
    door.request("POST", f"{API}/branch/dev", {})
    commit(door, "org/m", inline("f", b"dev"), branch="dev")
    means(site, door, b"2", "after a commit to a branch")
    for revision, tag in (("1", "v9"), ("dev", "70")):
        door.request("POST", f"{API}/tag/{revision}", {"tag": tag})
    means(site, door, b"2", "after tags")
    digests = {door.get(f"/v2/org/m/manifests/{tag}").headers["Docker-Content-Digest"] for tag in ("latest", "2")}
    same(len(digests), 1, "the number of images behind latest and 2")
    same([row["aliases"] for row in site.versions().values() if row["aliases"]], [["dev"]], "the aliases")
    site.publish("org/m", content={"f": b"pushed"})
    means(site, door, b"pushed", "after a push")
    same([read(door, word) for word in ("dev", "v9", "70")], [b"dev", b"1", b"dev"], "the branch and the tags")


def test_a_tag_moves_by_deleting_it_and_making_it_again(world):
    """Hub clients see one tag. The version of the old tag never gets other content."""
    site = world.site()
    door = node_door(site)
    for number in range(3):
        head = commit(door, "org/m", inline("f", b"%d" % number)).json["commitOid"]
        if number:
            same(read(door, "best"), b"%d" % (number - 1), "the tag after a commit")
            door.request("DELETE", f"{API}/tag/best")
            door.get("/org/m/resolve/best/f", status=404)
        door.request("POST", f"{API}/tag/main", {"tag": "best"})
        same(read(door, "best"), b"%d" % number, "the tag")
        tags = [(tag["name"], tag["targetCommit"]) for tag in door.get(f"{API}/refs").json["tags"]]
        same([tag for tag in tags if tag[0].startswith("best")], [("best", head)], "the tags")
    door.request("POST", f"{API}/tag/1", {"tag": "best"}, status=409)
    same([name for name in site.versions() if "best" in name], ["org/m@best-0.hub.2"], "the versions of the tag")
    # An empty folder would make a sync delete the files of the old tag.
    for name in ("org/m", "ORG/m"):
        assert b"org/m@best-0.hub.2/" in door.get(f"/models?list-type=2&prefix={name}@best/", status=404).body
        site("model", "show", f"{name}@best", status="failure", says="Name its new version: org/m@best-0.hub.2")
    door.get("/models?list-type=2&prefix=org/m@bes/", status=404)
    for earlier in ("best", "best-0.hub.1"):
        site("model", "undelete", f"org/m@{earlier}", status=2, says="already know org/m@best-0.hub.2 as best")
    door.request("DELETE", "/api/repos/delete", {"name": "org/m"})
    site("model", "undelete", "org/m")
    same([name for name in site.versions() if "best" in name], ["org/m@best-0.hub.2"], "the undeleted tag is")
    means(site, door, b"2", "at the end")


def test_a_tag_that_gets_its_old_files_again_is_known_to_all_clients(world):
    """One deletion removes it for all of them."""
    site = world.site()
    site.publish("org/m@1", content={"f": b"1"})
    door = node_door(site)
    for _ in range(2):
        door.request("POST", f"{API}/tag/1", {"tag": "best"})
        same([read(door, "best"), site.pull("org/m@best")["f"]], [b"1"] * 2, "the tag for the Hub and for a pull")
        same(sorted(tag["name"] for tag in door.get(f"{API}/refs").json["tags"]), ["1", "best"], "the tags")
        same(sorted(site.versions()), ["org/m@1", "org/m@best"], "the versions")
        door.request("DELETE", f"{API}/tag/best")
        same(list(site.versions()), ["org/m@1"], "after the deletion, the versions are")
    door.request("POST", f"{API}/branch/best", {}, status=400)


def test_a_moved_tag_keeps_its_name_to_itself(world):
    """After a move of the model, no deleted version has that name."""
    site = world.site()
    door = node_door(site)
    for text in (b"1", b"2"):
        commit(door, "org/old", inline("f", text))
        for tag in ("3", "v1"):
            door.request("DELETE", f"/api/models/org/old/tag/{tag}", status=None)
            door.request("POST", "/api/models/org/old/tag/main", {"tag": tag})
    site("model", "delete", "org/old@4")
    door.request("POST", "/api/repos/move", {"fromRepo": "org/old", "toRepo": "org/m"})
    for text in (b"a", b"b"):
        commit(door, "org/m", inline("f", text))
    door.request("POST", f"{API}/branch/v1", {}, status=400)
    site("model", "copy", "org/m@1", "org/m@v1", status=2, says="Hub clients already know")
    same([read(door, word) for word in ("3", "v1", "main")], [b"2", b"2", b"b"], "the tags and main")


def test_a_move_takes_along_the_aliases_that_change_meanwhile(world):
    """A rollback and a new branch come when the first version has its new name."""
    site = world.site()
    door = node_door(site)
    for number in range(12):
        commit(door, "org/old", inline("f", b"%d" % (number + 1)))
    site("model", "alias", "set", "org/old", "prod", 12)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        move = pool.submit(door.request, "POST", "/api/repos/move", {"fromRepo": "org/old", "toRepo": "org/m"})
        until("the move had begun", lambda: door.get("/org/m/resolve/1/f", status=None).status == 200)
        branch = door.request("POST", "/api/models/org/old/branch/dev", {"startingPoint": "11"}, status=None)
        rollback = site("model", "alias", "set", "org/old", "prod", 11, status=None)
        move.result()
    # If the move was quicker, the writes have failed.
    same(read(door, "prod"), b"11" if rollback.status == 0 else b"12", "prod has")
    same(door.get("/org/m/resolve/dev/f", status=None).status, 200 if branch.status == 200 else 404, "the branch gives")


def test_two_processes_that_make_the_same_move_lose_nothing(world):
    """Both copy the versions and the branch, and each may find the other's."""
    site = world.site()
    doors = [node_door(site), Gateway(site).acting(site.token)]

    def move(door, number):
        names = {"fromRepo": f"old/m{number}", "toRepo": f"new/m{number}"}
        return door.request("POST", "/api/repos/move", names, status=None).status

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for number in range(8):
            for text in (b"1", b"2", b"3", b"4"):
                commit(doors[0], f"old/m{number}", inline("f", text))
            doors[0].request("POST", f"/api/models/old/m{number}/branch/dev", {"startingPoint": "3"})
            statuses = list(pool.map(move, doors, [number] * 2))
            expect(200 in statuses, f"both moves failed: {statuses}")
            same([doors[0].get(f"/new/m{number}/resolve/{word}/f").body for word in ("1", "2", "dev", "main")],
                 [b"1", b"2", b"3", b"4"], "the new name has")


def test_two_models_that_move_to_one_name_are_not_both_deleted(world):
    """Their versions have different names."""
    site = world.site()
    door = node_door(site)
    site.publish("old/a@1")
    site.publish("old/b@2")

    def move(name): return door.request("POST", "/api/repos/move", {"fromRepo": name, "toRepo": "org/m"}, status=None)

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        statuses = [answer.status for answer in pool.map(move, ["old/a", "old/b"])]
    expect(sorted(statuses) in ([200, 409], [409, 409]), f"the answers are {statuses}")
    same([name in site.versions() for name in ("old/a@1", "old/b@2")], [each == 409 for each in statuses], "who stays")


def test_a_move_that_stops_midway_deletes_nothing_and_says_how_to_go_on(world):
    """The quota of the new name has room for one version."""
    site = world.site()
    for version in "12":
        site.publish(f"old/m@{version}", content={"f": version.encode() * 100_000})
    site("access", "quota", "set", "org/*", "150kB")
    door, names = node_door(site), {"fromRepo": "old/m", "toRepo": "org/m"}
    answer = door.request("POST", "/api/repos/move", names, status=None)
    expect(answer.status >= 400 and b"delete org/m before you try again" in answer.body, f"the answer is {answer.body}")
    same(list(site.versions()), ["old/m@1", "old/m@2", "org/m@1"], "the versions")
    site("access", "quota", "delete", "org/*")
    door.request("DELETE", "/api/repos/delete", {"name": "org/m"})
    door.request("POST", "/api/repos/move", names)
    same(list(site.versions()), ["org/m@1", "org/m@2"], "after the advice, the versions are")


def test_main_names_no_other_version_while_a_model_is_deleted(world):
    """The versions are too many for one step, and main is the oldest."""
    site = world.site()
    door = node_door(site)
    for number in range(34):
        commit(door, "org/old", inline("f", b"%d" % number))
    site("model", "alias", "set", "org/old", "main", 1)
    door.request("DELETE", "/api/repos/delete", {"name": "org/old"})
    deleted = {each["version"]: each["revision"] for each in site.json("model", "log", "org/old")["events"]
               if each["event"] == "deleted"}
    same([deleted["1"], deleted["34"]], [max(deleted.values())] * 2, "main and latest went at the revisions")


def move_model(door, old, new, status=200):
    return door.request("POST", "/api/repos/move", {"fromRepo": old, "toRepo": new}, status=status)


def test_a_change_of_letter_case_gives_no_reader_an_old_version(world):
    site = world.site()
    door = node_door(site)
    for name in ("org/One@1", "org/M@1", "org/M@2"):
        site.publish(name, content={"f": name.encode()})
    move_model(door, "org/One", "org/one")
    expect(b"third name" in move_model(door, "org/M", "org/m", 400).body, "the refusal gives no advice")
    same(list(site.versions()), ["org/M@1", "org/M@2", "org/one@1"], "the versions")
    move_model(door, "org/M", "org/third")
    move_model(door, "org/third", "org/m")
    same(list(site.versions()), ["org/m@1", "org/m@2", "org/one@1"], "after the advice, the versions are")
    means(site, door, b"org/M@2", "after the advice")


def test_a_deleted_model_takes_no_write_of_another_letter_case(world):
    site = world.site()
    door = node_door(site)
    site.publish("Org/M@1")
    site("model", "delete", "Org/M", "--all")
    door.request("POST", "/api/repos/create", {"name": "org/m"})
    door.get(API)
    door.request("POST", f"{API}/branch/dev", {})
    commit(door, "org/m", inline("f", b"new"))
    same(list(site.versions()), ["org/m@1"], "the versions")


def test_tags_and_branches_are_made_as_asked_or_refused(world):
    site = world.site()
    door = node_door(site)
    door.request("POST", "/api/repos/create", {"name": "org/m"})
    door.request("POST", f"{API}/branch/dev", {"startingPoint": "missing"}, status=404)
    door.request("POST", f"{API}/branch/dev", {"startingPoint": "main"})
    commit(door, "org/m", inline("f", b"1"))
    door.request("POST", f"{API}/tag/main", {"tag": "dev"}, status=400)
    door.request("POST", f"{API}/tag/main", {"tag": "v1", "message": "trial"})
    door.request("DELETE", f"{API}/tag/v1")
    door.request("POST", f"{API}/tag/main", {"tag": "v1", "message": "release"})
    same(site.json("model", "show", "org/m@v1-0.hub.1")["message"], "release", "the message")
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for word in "abcde":
            answers = [pool.submit(door.request, "POST", f"{API}/{path}", body, status=None)
                       for path, body in (("tag/1", {"tag": word}), (f"branch/{word}", {}))]
            same(sorted(answer.result().status for answer in answers), [200, 400], "a tag and a branch at once get")


def test_a_move_keeps_messages_and_labels(world):
    """The new name once had the same files. A move back finds its own versions."""
    site = world.site()
    door = node_door(site)
    site.publish("org/old@1", content={"f": b"1"})
    for name, notes in (("org/a", ["--message", "a trial"]), ("org/b", ["--label", "approved=no"])):
        site("model", "copy", "org/old@1", f"{name}@1", *notes)
        site("model", "delete", name, "--all")
        move_model(door, "org/old", name, 400)
    commit(door, "org/old", inline("f", b"2"))
    move_model(door, "org/old", "org/m")
    move_model(door, "org/m", "org/old")
    same(list(site.versions()), ["org/old@1", "org/old@2"], "the versions")


def test_an_empty_repository_gives_way_to_a_push_in_another_letter_case(world):
    """A move or a deletion of the empty one would succeed, and the name would still give the files."""
    site = world.site()
    door = node_door(site)
    door.request("POST", "/api/repos/create", {"name": "Org/M"})
    site.publish("org/m@1", content={"f": b"1"})
    move_model(door, "Org/M", "org/other", 404)
    door.request("DELETE", "/api/repos/delete", {"name": "Org/M"}, status=400)
    means(site, door, b"1", "after the refusals")


def test_a_move_does_not_bring_back_a_retired_version(world):
    """The new name once had the same files as version 2."""
    site = world.site()
    for name in ("org/old", "org/m"):
        for version in "12":
            site.publish(f"{name}@{version}", content={"f": version.encode()})
    site("model", "retire", "org/m@2")
    site("model", "delete", "org/m", "--all")
    node_door(site).request("POST", "/api/repos/move", {"fromRepo": "org/old", "toRepo": "org/m"}, status=400)
    same(list(site.versions()), ["org/old@1", "org/old@2"], "the versions")


def test_only_one_of_two_callers_makes_a_tag_again(world):
    """One of them brings the files that the tag had first."""
    site = world.site()
    for version in "12":
        site.publish(f"org/m@{version}", content={"f": version.encode()})
    door = node_door(site)
    door.request("POST", f"{API}/tag/1", {"tag": "best"})

    def tag(version): return door.request("POST", f"{API}/tag/{version}", {"tag": "best"}, status=None).status

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for _ in range(10):
            door.request("DELETE", f"{API}/tag/best")
            door.get("/org/m/resolve/best/f", status=404)
            statuses = list(pool.map(tag, "12"))
            same(sorted(statuses), [200, 409], "the answers")
            same(read(door, "best"), b"%d" % (statuses.index(200) + 1), "the tag")


def test_what_the_hub_would_not_do_is_refused_before_any_change(world):
    """Paths that leave the model's folder on Windows, and every setting but `private`."""
    site = world.site()
    site.publish("org/m@1", content={"f": b"1"})
    door = node_door(site)
    for path in ("..\\notes.txt", "a\\..\\..\\b", "a/..\\b", "\\notes.txt", "C:\\notes.txt", "c:notes.txt"):
        commit(door, "org/m", inline("good", b"1"), inline(path, b"1"), status=422)
    for settings in ({"private": True}, {"visibility": "private"}, {"private": True, "gated": False}):
        door.request("PUT", f"{API}/settings", settings)
    for settings in ({"private": False}, {"visibility": "public"}, {"private": True, "gated": "auto"}):
        answer = door.request("PUT", f"{API}/settings", settings, status=400)
        expect(b"is private" in answer.body, f"the refusal of {settings} does not say why: {answer.body}")
    door.request("PUT", "/api/models/org/none/settings", {"private": True}, status=404)
    door.acting(new_token(site, "reader")).request("PUT", f"{API}/settings", {"private": True}, status=403)
    same(list(site.versions()), ["org/m@1"], "the versions")
    commit(door, "org/m", inline("a..b/c..", b"1"))


def test_a_path_names_the_commit_that_has_last_changed_it(world):
    """For files and folders, and on each branch by its own history."""
    site = world.site()
    door = node_door(site)

    def made(*paths, **options):
        changes = [inline(path, repr(paths).encode()) for path in paths]
        return commit(door, "org/m", *changes, **options).json["commitOid"]

    def last(entries): return {each["path"]: each["lastCommit"]["id"] for each in entries}

    first, second = made("a", "b", "d/x", "e/x"), made("b", "d/y")
    door.request("POST", f"{API}/branch/dev", {})
    third, apart = made("c"), made("a", branch="dev")
    for branch, wanted in (("main", {"a": first, "c": third}), ("dev", {"a": apart})):
        wanted |= {"b": second, "d": second, "e": first}
        same(last(door.request("POST", f"{API}/paths-info/{branch}", {"paths": list("abcde"), "expand": True}).json),
             wanted, f"the last commits of paths on {branch}")
        same(last(door.get(f"{API}/tree/{branch}?expand=true").json), wanted, f"the last commits in the tree {branch}")
    same([each["id"] for each in door.get(f"{API}/commits/dev").json], [apart, second, first], "the commits of dev")


def test_a_branch_without_a_commit_is_listed_and_empty(world):
    door = node_door(world.site())
    door.request("POST", "/api/repos/create", {"name": "m", "organization": "org"})
    door.request("POST", "/api/models/org/m/branch/dev", {})
    commit(door, "org/m", inline("a", b"1"))
    door.request("POST", "/api/models/org/m/branch/dev", {}, status=409)
    same([each["name"] for each in door.get("/api/models/org/m/refs").json["branches"]], ["main", "dev"], "the refs")
    same(door.get("/api/models/org/m/revision/dev").json["siblings"], [], "the files of the branch are")


def test_a_deleted_version_does_not_come_back_as_a_tag_or_a_branch(world):
    """It has the same name and content, but it was on main."""
    site = world.site()
    door = node_door(site)
    for version, text in (("v1", b"good"), ("v2", b"bad")):
        site.publish(f"org/t@{version}", content={"a": text})
    site("model", "delete", "org/t@v2")
    door.request("POST", "/api/models/org/t/branch/dev", {})
    commit(door, "org/t", inline("a", b"bad"), branch="dev")
    door.request("POST", "/api/models/org/t/tag/dev", {"tag": "v2"})
    same([door.get(f"/org/t/resolve/{word}/a").body for word in ("main", "v2")], [b"good", b"bad"], "main and the tag")

    for name, branch in (("org/x", "main"), ("org/y", "dev")):
        commit(door, name, inline("a", b"1"))
        door.request("POST", f"/api/models/{name}/branch/dev", {})
        commit(door, name, inline("a", b"2"), branch=branch)
    door.request("DELETE", "/api/repos/delete", {"name": "org/x"})
    door.request("POST", "/api/repos/move", {"fromRepo": "org/y", "toRepo": "org/x"}, status=400)
    same(door.get("/org/y/resolve/main/a").body, b"1", "after the refusal, main has")


def test_latest_follows_the_alias_main_only_while_both_have_the_same_files(world):
    """Otherwise a new README would bring old weights to the followers of latest."""
    site = world.site()
    door = node_door(site)
    site.publish("org/m@1", content={"f": b"first"})
    site("model", "alias", "set", "org/m", "main", 1)
    commit(door, "org/m", inline("f", b"old"))
    means(site, door, b"old", "after a commit")
    site.publish("org/m@9", content={"f": b"new"})
    commit(door, "org/m", inline("README.md", b"text"))
    same([read(door, "main"), read(door, "main", "README.md")], [b"old", b"text"], "main has")
    same(site.pull("org/m"), {"f": b"new"}, "latest has")


def test_a_commit_that_a_policy_refuses_does_not_become_latest(world):
    """Only signed versions may be main, and the writer may delete nothing."""
    site, key = world.site(), world.path("key")
    site.publish("org/m@1", content={"f": b"good"})
    site("model", "alias", "set", "org/m", "main", 1)
    subprocess.run(["openssl", "ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", key], check=True)
    subprocess.run(["openssl", "ec", "-in", key, "-pubout", "-out", f"{key}.pub"], check=True, capture_output=True)
    site("model", "policy", "set", "org/*", "--signer", f"{key}.pub", "--signed-alias", "main")
    site("access", "role", "set", "uploader", "pull,push,alias=*")
    door = node_door(site).acting(new_token(site, "ci", "uploader"))
    commit(door, "org/m", inline("f", b"refused"), status=412)
    means(site, door, b"good", "after the refusal")


def test_commits_to_the_alias_main_at_once_delete_no_version_that_was_latest(world):
    """A push of the same files may have got such a version. A commit that loses its race is never latest."""
    site = world.site()
    site.publish("org/m@1", content={"f": b"1"})
    site("model", "alias", "set", "org/m", "main", 1)
    doors = [node_door(site), Gateway(site).acting(site.token), Gateway(site).acting(site.token)]

    def write(number):
        for step in range(8):
            commit(doors[number], "org/m", inline(f"{number}-{step}", b"x"))

    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        list(pool.map(write, range(3)))
    same(len(doors[0].get(f"{API}/tree/main").json), 25, "the number of files of main is")
    history = [each["id"] for each in doors[0].get(f"{API}/commits/main").json]
    expect(doors[0].get(f"{API}/revision/latest").json["sha"] in history, "latest was never on main")
    deleted = site.json("model", "list", "--deleted")["models"]
    same([each["version"] for each in deleted if "holdfast.ref" not in each["labels"]], [], "these were latest")


def test_the_deletion_of_a_tag_does_not_take_latest_back(world):
    """Another tag has the same files, but a tag is never latest."""
    site = world.site()
    door = node_door(site)
    for content in (b"old", b"new"):
        commit(door, "org/m", inline("f", content))
    door.request("POST", f"{API}/tag/main", {"tag": "stable"})
    door.request("DELETE", f"{API}/tag/2", status=409)
    site("model", "alias", "set", "org/m", "main", 2)
    door.request("DELETE", f"{API}/tag/2", status=409)
    means(site, door, b"new", "after the refusals")


def test_a_commit_does_not_make_a_deleted_branch_again(world):
    """It is deleted while the commit's body arrives. The new branch would lack all other files."""
    site = world.site()
    door = node_door(site)
    commit(door, "org/m", inline("f", b"weights"))
    door.request("POST", f"{API}/branch/dev", {})

    def body():
        yield json.dumps({"key": "header", "value": {"summary": "a commit"}}).encode() + b"\n"
        read(door, "dev")
        door.request("DELETE", f"{API}/branch/dev")
        yield json.dumps(dict(zip(("key", "value"), inline("README.md", b"text"), strict=True))).encode()
    door.request("POST", f"{API}/commit/dev", body(), status=404)
    door.get(f"{API}/revision/dev", status=404)


def test_a_commit_stays_if_the_answer_to_the_move_of_its_branch_is_lost(world):
    """Somebody pins it, and the branch moves on. The gateway is frozen until its request has timed out."""
    class LossyLink(Link):
        has_lost, is_repaired = False, False

        def carry(self, count, is_answer):
            if is_answer and not self.is_repaired and read(door, "dev") == b"pinned":
                self.has_lost = True
                self.closed.wait()

    # The timeout is that of `Limits.callMilliseconds`.
    site, link, timeout = world.site(), LossyLink(), 8
    door = node_door(site)
    commit(door, "org/m", inline("f", b"first"))
    door.request("POST", f"{API}/branch/dev", {})
    far = Gateway(site, HOLDFAST_ENDPOINT=link.to(site.nodes[0].endpoint))
    with contextlib.closing(link), concurrent.futures.ThreadPoolExecutor(1) as pool:
        slow = pool.submit(commit, far.acting(site.token), "org/m", inline("f", b"pinned"), branch="dev", status=None)
        until("an answer was lost", lambda: link.has_lost, 60)
        far.process.send_signal(signal.SIGSTOP)
        try:
            frozen = time.monotonic()
            pin = door.get(f"{API}/revision/dev").json["sha"]
            commit(door, "org/m", inline("f", b"later"), branch="dev")
            link.is_repaired = True
            until("the request had timed out", lambda: time.monotonic() > frozen + timeout)
        finally:
            far.process.send_signal(signal.SIGCONT)
        expect(slow.result().status >= 500, "the gateway has learnt the outcome, so this test shows nothing")
    same(read(door, pin), b"pinned", "the pinned commit has")


def test_a_numbered_version_with_other_files_does_not_pass_for_a_tag(world):
    """`exist_ok` takes 409 for success."""
    door = node_door(world.site())
    for content in (b"1", b"2", b"3"):
        commit(door, "org/m", inline("f", content))
    for revision, tag, status in (("main", "2", 400), ("main", "3", 409), ("1", "70", 200), ("main", "70", 409)):
        door.request("POST", f"{API}/tag/{revision}", {"tag": tag}, status=status)


def test_a_commit_after_a_version_with_a_long_name_is_refused(world):
    """As version 1, it would outrank every later push."""
    site, reference = world.site(), "org/m@v1-" + "a" * 60
    site.publish(reference, content={"f": b"old"})
    commit(node_door(site), "org/m", inline("f", b"new"), status=400)
    same(list(site.versions()), [reference], "the versions")
