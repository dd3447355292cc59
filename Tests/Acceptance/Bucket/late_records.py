"""The put of a record arrives after its leader has died, and after the version's state has changed again."""

import threading
import time

from harness.checks import same
from harness.homes import QUICK
from harness.waits import eventually, until

from .doubles import fresh, owner_of, wake


def records(home): return sorted(name.split(".", 1)[1] for name in list(home.liar.objects) if "versions/" in name)


def abandon_put(site, home, verb, state):
    """The node is killed during the put that this verb causes, and cannot repeat it. Returns what lets it arrive."""
    begun, may_arrive, arrives = threading.Event(), threading.Event(), threading.Event()
    site.world.closing.callback(may_arrive.set)

    def hook(request):
        if request.method != "PUT" or not request.name.endswith(state) or arrives.is_set():
            return None
        if begun.is_set():
            return "denied"
        begun.set()
        may_arrive.wait()
        arrives.set()
        return None
    home.liar.hook = hook
    site("model", verb, "m@1")
    eventually("the put had begun", begun.is_set)
    site.kill_all()
    wake(site)
    return may_arrive.set


def imported(world, site, home):
    site.kill_all()
    return fresh(world, QUICK).json("bucket", "import", home.url, "--key", home.key)["imported"]


def test_a_late_deletion_does_not_undo_the_undelete_of_a_retired_version(world):
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    site("model", "retire", "m@1")
    arrive = abandon_put(site, home, "delete", ".deleted")
    site("model", "undelete", "m@1")
    eventually("the undelete had a record", lambda: records(home) == ["1.2.listed"])
    site.kill_all()
    arrive()
    eventually("the put had arrived", lambda: "1.2.deleted" in records(home))
    same(imported(world, site, home), ["m@1"], "the import has brought")


def test_the_leader_finds_a_late_undelete_that_undoes_a_deletion(world):
    """No version changes after the put has arrived."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    site("model", "delete", "m@1")
    eventually("the deletion had a record", lambda: records(home) == ["1.2.deleted"])
    arrive = abandon_put(site, home, "undelete", ".listed")
    deleted = time.monotonic()
    site("model", "delete", "m@1")

    def rests():
        last = max(each.seconds for each in list(home.liar.requests) if "versions/" in each.prefix)
        return deleted < last < time.monotonic() - 6
    until("the leader had looked at the records, and rested", rests, 90)
    arrive()
    until("the leader had corrected the record", lambda: records(home) == ["1.4.deleted"], 60)
    same(imported(world, site, home), [], "the import has brought")
