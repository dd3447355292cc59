"""A write of a Hub client changes only the model, the branch and the files that it names."""

import concurrent.futures
import json
import subprocess

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.hub_commits import commit, inline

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


def test_a_commit_gets_the_next_number_and_a_later_push_follows_it(world):
    site = world.site()
    site.publish("org/m@v1.0.0", content={"f": b"old"})
    door = node_door(site)
    for text in (b"first", b"second"):
        commit(door, "org/m", inline("README.md", text))
        same(site.pull("org/m"), {"f": b"old", "README.md": text}, "the latest files")
    site.publish("org/m@v1.1.0", content={"f": b"new"})
    means(site, door, b"new", "after the push")
    same(sorted(site.versions()), [f"org/m@{version}" for version in ("1", "2", "v1.0.0", "v1.1.0")], "the versions")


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
    """It makes no version, and all clients know it by one name."""
    site = world.site()
    door = node_door(site)
    for number in range(2):
        head = commit(door, "org/m", inline("f", b"%d" % number)).json["commitOid"]
        if number:
            same(read(door, "best"), b"0", "the tag after a commit")
            door.request("DELETE", f"{API}/tag/best")
            door.get("/org/m/resolve/best/f", status=404)
        door.request("POST", f"{API}/tag/main", {"tag": "best", "message": "the best"})
        same([read(door, "best"), site.pull("org/m@best")["f"]], [b"%d" % number] * 2, "the tag")
        tags = {tag["name"]: tag["targetCommit"] for tag in door.get(f"{API}/refs").json["tags"]}
        same(tags["best"], head, "the commit of the tag")
    door.request("POST", f"{API}/tag/1", {"tag": "best"}, status=409)
    same(list(site.versions()), ["org/m@1", "org/m@2"], "the versions")
    door.request("DELETE", "/api/repos/delete", {"name": "org/m"})
    site("model", "undelete", "org/m")
    same(read(door, "best"), b"1", "after an undelete, the tag")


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


def test_a_move_can_change_the_letter_case(world):
    site = world.site()
    door = node_door(site)
    for name in ("org/M@1", "org/M@2"):
        site.publish(name, content={"f": name.encode()})
    site("model", "alias", "set", "org/M", "prod", 1)
    move_model(door, "org/M", "org/m")
    same(list(site.versions()), ["org/m@1", "org/m@2"], "the versions")
    means(site, door, b"org/M@2", "after the move")
    same(read(door, "prod"), b"org/M@1", "prod has")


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


def test_neither_a_tag_nor_a_move_brings_a_deleted_version_back_to_main(world):
    """It has the same name and content, but it was on main."""
    site = world.site()
    door = node_door(site)
    for version, text in (("v1", b"good"), ("v2", b"bad")):
        site.publish(f"org/t@{version}", content={"a": text})
    site("model", "delete", "org/t@v2")
    door.request("POST", "/api/models/org/t/branch/dev", {})
    commit(door, "org/t", inline("a", b"bad"), branch="dev")
    door.request("POST", "/api/models/org/t/tag/dev", {"tag": "v2"}, status=400)
    same(door.get("/org/t/resolve/main/a").body, b"good", "main has")

    for name, branch in (("org/x", "main"), ("org/y", "dev")):
        commit(door, name, inline("a", b"1"))
        door.request("POST", f"/api/models/{name}/branch/dev", {})
        commit(door, name, inline("a", b"2"), branch=branch)
    door.request("DELETE", "/api/repos/delete", {"name": "org/x"})
    door.request("POST", "/api/repos/move", {"fromRepo": "org/y", "toRepo": "org/x"})
    same([door.get(f"/org/x/resolve/{word}/a").body for word in ("main", "dev")], [b"1", b"2"], "the branches have")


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


def test_commits_to_the_alias_main_at_once_move_it_together_with_latest(world):
    """A commit that loses its race leaves no version."""
    site = world.site()
    site.publish("org/m@1", content={"f": b"1"})
    site("model", "alias", "set", "org/m", "main", 1)
    doors = [node_door(site), Gateway(site).acting(site.token)]

    def write(number):
        for step in range(6):
            commit(doors[number], "org/m", inline(f"{number}-{step}", b"x"))

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        list(pool.map(write, range(2)))
    same([len(doors[0].get(f"{API}/{route}").json) for route in ("tree/main", "tree/latest", "commits/main")], [13] * 3,
         "the numbers of files and of commits are")
    same(sorted(site.versions()), sorted(f"org/m@{number}" for number in range(1, 14)), "the versions")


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


def test_a_numbered_version_with_other_files_does_not_pass_for_a_tag(world):
    """`exist_ok` takes 409 for success."""
    door = node_door(world.site())
    for content in (b"1", b"2", b"3"):
        commit(door, "org/m", inline("f", content))
    for revision, tag, status in (("main", "2", 400), ("main", "3", 409), ("1", "70", 200), ("main", "70", 409)):
        door.request("POST", f"{API}/tag/{revision}", {"tag": tag}, status=status)
