"""A move or a commit that meets another change undoes nothing, and reports no success that it has not had."""

import contextlib
import itertools
import threading

import pytest

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.hub_commits import commit, inline, sha, slow_commit
from harness.links import Link
from harness.pairs import await_standby, follow


API = "/api/models/org/m"
MOVE = ("POST", "/api/repos/move", {"fromRepo": "org/m", "toRepo": "org/n"})


class Steps(Link):
    """Holds an answer back while it takes the next step, once the new name has that step's revision."""

    def __init__(self, door, steps):
        super().__init__()
        self.door, self.steps, self.turn = door, list(steps.items()), threading.Lock()

    def carry(self, count, is_answer):
        with self.turn:
            if is_answer and self.steps:
                path = f"/org/n/resolve/{self.steps[0][0]}/f"
                if self.door.get(path, status=None).status == 200:
                    self.steps.pop(0)[1]()


def move(site, steps, *others):
    with contextlib.closing(Steps(node_door(site), steps)) as link:
        endpoints = ",".join([link.to(site.nodes[0].endpoint), *others])
        answer = Gateway(site, HOLDFAST_ENDPOINT=endpoints).acting(site.token).request(*MOVE, status=None)
        same(link.steps, [], "the steps that were left are")
        return answer


def two_versions(site):
    for version in ("v1", "v2"):
        site.publish(f"org/m@{version}", content={"f": version.encode()})
    return node_door(site)


def test_a_move_across_a_failover_keeps_an_alias_under_one_name(world):
    """The standby has the copies of the versions, but not that of the alias."""
    old, new = world.site(), world.site()
    follow(new, old)
    new.token = old.token
    two_versions(old)
    old("model", "alias", "set", "org/m", "prod", "v2")

    def stop_standby():
        await_standby(old, new)
        new.kill_all()

    def fail_over():
        old.kill_all()
        new.start_all()
        new("site", "promote", "--force", "--accept-loss", "unknown")
    answer = move(old, {"v2": stop_standby, "prod": fail_over}, new.endpoints)
    # On a slow machine, the move times out during the failover.
    same(new.pull("org/n@prod" if answer.status == 200 else "org/m@prod"), {"f": b"v2"}, "prod has")


def test_a_move_undoes_no_deletion(world):
    door = two_versions(site := world.site())
    same(move(site, {"v2": lambda: site("model", "delete", "org/m@v2")}).status, 409, "the answer is")
    same(door.get("/org/m/resolve/main/f").body, b"v1", "main has")


def test_a_move_stops_for_a_commit_to_the_new_name(world):
    door = two_versions(site := world.site())
    same(move(site, {"v1": lambda: commit(door, "org/n", inline("g", b"new"))}).status, 409, "the answer is")
    same(door.get("/org/n/resolve/main/g").body, b"new", "main has")


def step_by_step(link, prepare, act):
    """Lets a rival strike at each step of `act`. Yields the name, the rival's outcome and that of `act`.

    `prepare` gets a new name each time, and returns the rival.
    """
    for step in itertools.count(1):
        rival = prepare(name := f"org/m{step}")
        with link.turn:
            link.left, link.outcome, link.act = step, None, rival
        done = act(name)
        with link.turn:
            link.left, outcome = 0, link.outcome
        if not outcome:
            expect(step > 3, f"there are only {step} steps")
            return
        yield name, outcome, done


class Rival(Link):
    """Holds one answer back while a rival acts."""

    def __init__(self, site):
        super().__init__()
        self.turn, self.left, self.act, self.outcome = threading.Lock(), 0, None, None
        self.endpoint = self.to(site.nodes[0].endpoint)
        site.world.closing.callback(self.close)

    def carry(self, count, is_answer):
        with self.turn:
            self.left -= is_answer
            if is_answer and self.left == 0:
                self.outcome = self.act()


def rename(door, old, new, status=None):
    return door.request("POST", "/api/repos/move", {"fromRepo": old, "toRepo": new}, status=status)


@pytest.mark.parametrize("kind", ["copy", "back"])
def test_a_move_overtakes_no_commit_to_the_new_name(world, kind):
    """A move back to an earlier name brings its deleted versions back."""
    door, link = node_door(site := world.site()), Rival(site)
    mover = Gateway(site, HOLDFAST_ENDPOINT=link.endpoint).acting(site.token)

    def prepare(name):
        commit(door, f"{name}-new" if kind == "back" else name, inline("f", b"1"))
        if kind == "back":
            rename(door, f"{name}-new", name, 200)
        return lambda: commit(door, f"{name}-new", inline("g", b"new"), status=None)

    for name, rival, _ in step_by_step(link, prepare, lambda name: rename(mover, name, f"{name}-new")):
        if rival.status == 200:
            door.get(f"/{name}-new/resolve/main/g")


def test_a_move_loses_no_commit_to_the_old_name(world):
    door, link = node_door(site := world.site()), Rival(site)
    mover = Gateway(site, HOLDFAST_ENDPOINT=link.endpoint).acting(site.token)

    def prepare(name):
        commit(door, name, inline("f", b"1"))
        return lambda: commit(door, name, inline("g", b"new"))

    for name, _, _ in step_by_step(link, prepare, lambda name: rename(mover, name, f"{name}-new")):
        for path in "fg":
            statuses = [door.get(f"/{each}/resolve/main/{path}", status=None).status for each in (name, f"{name}-new")]
            expect(200 in statuses, f"neither name of {name} has {path}")


def test_two_opposite_moves_do_not_delete_both_names(world):
    """Another process makes the same move, and moves the model back."""
    door, link = node_door(site := world.site()), Rival(site)
    mover = Gateway(site, HOLDFAST_ENDPOINT=link.endpoint).acting(site.token)

    def prepare(name):
        commit(door, name, inline("f", b"1"))

        def rival():
            door.request("DELETE", "/api/repos/delete", {"name": f"{name}-new"}, status=None)
            return rename(door, name, f"{name}-new"), rename(door, f"{name}-new", name)
        return rival

    for name, (there, _), _ in step_by_step(link, prepare, lambda name: rename(mover, name, f"{name}-new")):
        # Otherwise the first move had ended, and the rival has deleted the model on purpose.
        if there.status == 200:
            statuses = [door.get(f"/{each}/resolve/main/f", status=None).status for each in (name, f"{name}-new")]
            expect(200 in statuses, f"neither name of {name} has the model")


def test_a_branch_can_begin_at_an_empty_branch_after_main_has_got_a_commit(world):
    door = node_door(site := world.site())
    door.request("POST", "/api/repos/create", {"name": "org/m"})
    door.request("POST", f"{API}/branch/first", {})
    commit(door, "org/m", inline("f", b"1"))
    door.request("POST", f"{API}/branch/second", {"startingPoint": "first"})
    same(door.get(f"{API}/revision/second").json["siblings"], [], "the files are")
    site.publish("org/m@first", content={"f": b"2"})
    door.request("POST", f"{API}/branch/third", {"startingPoint": "first"})
    same(door.get("/org/m/resolve/third/f").body, b"2", "a branch at a pushed version of that name has")


def test_an_upload_does_not_begin_a_model_again_without_its_unchanged_files(world):
    """The model goes while the body arrives, or after the client has heard that it may leave a file out."""
    door = two_versions(site := world.site())
    same(slow_commit(door, "org/m", lambda: door.request(*MOVE), inline("g", b"new")), 404, "the answer is")
    preupload = ("POST", "/api/models/org/n/preupload/main",
                 {"files": [{"path": "f", "size": 2}, {"path": "g", "size": 3}]})
    expect(door.request(*preupload).json["files"][0].get("oid"), "the client may leave nothing out")
    site("model", "delete", "org/n", "--all")
    for _ in range(2):  # A client repeats its commit in smaller parts.
        commit(door, "org/n", inline("g", b"new"), status=404)
    door.request(*preupload)
    commit(door, "org/n", inline("f", b"v2"), inline("g", b"new"))
    door.request(*preupload)
    site("model", "delete", "org/n", "--all")
    door.request(*preupload, status=404)


def test_a_path_that_an_earlier_upload_has_left_out_takes_a_copy_in_the_next_repository(world):
    door = node_door(world.site())
    commit(door, "org/m", inline("best", b"1"))
    door.request("POST", f"{API}/preupload/main", {"files": [{"path": "best", "size": 1}]})
    door.request("DELETE", "/api/repos/delete", {"name": "org/m"})
    door.request("POST", "/api/repos/create", {"name": "org/m"})
    commit(door, "org/m", inline("last", b"2"))
    commit(door, "org/m", ("lfsFile", {"path": "best", "oid": sha(b"2")}))
    same(door.get("/org/m/resolve/main/best").body, b"2", "the copy has")


def test_only_the_commit_that_made_the_head_counts_as_repeated(world):
    """All have the same message."""
    door = node_door(world.site())
    parent = commit(door, "org/m", inline("f", b"1"), inline("g", b"1")).json["commitOid"]
    for _ in range(2):
        commit(door, "org/m", ("deletedFile", {"path": "g"}), parentCommit=parent)
    other = door.acting(new_token(door.store, "other", "publisher"))
    commit(other, "org/m", ("deletedFile", {"path": "g"}), parentCommit=parent, status=412)
    commit(door, "org/m", ("deletedFile", {"path": "mistyped"}), status=404)
    commit(door, "org/m", inline("f", b"1"), parentCommit=parent, status=412)


def test_a_retired_main_is_missing_and_the_other_refs_stay(world):
    """This token has made the repository, and the first version came by a push."""
    door = node_door(site := world.site())
    door.request("POST", "/api/repos/create", {"name": "org/m"})
    site.publish("org/m@1", content={"f": b"1"})
    door.request("POST", f"{API}/tag/main", {"tag": "v1"})
    site("model", "retire", "org/m@1")
    door.get(API, status=404)
    refs = door.get(f"{API}/refs").json
    same((refs["branches"], sorted(tag["name"] for tag in refs["tags"])), ([], ["1", "v1"]), "the refs are")
    commit(door, "org/m", inline("f", b"2"), branch="missing", status=404)


def test_a_gitignore_with_classes_and_odd_slashes_is_read_as_by_git(world):
    asked = {"gitIgnore": "[[:digit:]xy].bin\n//*.bin\n![^/1xd].bin",
             "files": [{"path": f"{each}.bin", "size": 1} for each in "1xdy"]}
    answer = node_door(world.site()).request("POST", f"{API}/preupload/main", asked)
    same([each["shouldIgnore"] for each in answer.json["files"]], [True, True, False, False], "the ignored files are")


def test_an_upload_leaves_out_the_record_of_a_pull(world):
    asked = {"files": [{"path": path, "size": 1} for path in (".holdfast-pull", "a/.holdfast-pull", "config.json")]}
    answer = node_door(world.site()).request("POST", f"{API}/preupload/main", asked)
    same([each["shouldIgnore"] for each in answer.json["files"]], [True, True, False], "the ignored files are")


def test_a_branch_that_was_deleted_elsewhere_is_not_empty_again(world):
    """Both had no commit at first, and became aliases by the command line."""
    door = node_door(site := world.site())
    door.request("POST", "/api/repos/create", {"name": "org/m"})
    door.request("POST", f"{API}/branch/prod", {})
    commit(door, "org/m", inline("f", b"1"), branch="dev")
    for branch in ("prod", "main"):
        same(door.get(f"{API}/revision/{branch}").json["siblings"], [], f"the files of {branch} are")
        site("model", "alias", "set", "org/m", branch, 1)
        site("model", "alias", "delete", "org/m", branch)
        door.get(f"{API}/revision/{branch}", status=404)
    door.request("POST", f"{API}/branch/release", {}, status=404)


def test_the_commit_of_an_empty_main_can_be_listed(world):
    """A client asks for the commit of `main`, and then for the files of that commit."""
    door = node_door(world.site())
    commit(door, "org/m", inline("f", b"1"), branch="dev")
    door.request("POST", f"{API}/tag/dev", {"tag": "v1"})
    door.request("POST", f"{API}/branch/second", {})
    commit(door, "org/m", inline("f", b"other"), branch="second")
    tree = f"{API}/tree/{door.get(API).json['sha']}"
    same(door.get(tree).json, [], "the files of main are")
    commit(door, "org/m", inline("f", b"2"))
    door.get(tree, status=404)


def test_a_token_commits_again_after_its_last_commit_was_erased(world):
    door = node_door(site := world.site())
    for content in (b"1", b"2"):
        commit(door, "org/m", inline("f", content))
    site("model", "delete", "org/m@2", "--now", "--force")
    same(commit(door, "org/m", inline("f", b"3"), status=None).status, 200, "the answer is")


def test_no_alias_takes_over_a_pin_in_capitals_or_a_commit_to_head(world):
    door = two_versions(site := world.site())
    pin = door.get(API).json["sha"].upper()
    door.request("POST", f"{API}/tag/v1", {"tag": pin}, status=400)
    door.request("POST", f"{API}/branch/HEAD", {}, status=400)
    for alias in (pin, "HEAD"):
        site("model", "alias", "set", "org/m", alias, "v1")
    same(door.get(f"/org/m/resolve/{pin}/f").body, b"v2", "the pin has")
    commit(door, "org/m", inline("f", b"new"), branch="HEAD", status=400)
