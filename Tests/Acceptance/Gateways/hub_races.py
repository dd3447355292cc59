"""A move or a commit that meets another change undoes nothing, and reports no success that it has not had."""

import contextlib
import threading

from harness.checks import expect, same
from harness.doors import Gateway, node_door
from harness.hub_commits import commit, inline, slow_commit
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
