"""The put of a record arrives after its leader has died, and after the version's state has changed again."""

import threading

import pytest

from harness.checks import same
from harness.homes import QUICK
from harness.waits import eventually

from .doubles import fresh, owner_of, wake
from .heirs import records, records_say


def abandon_put(site, home, verb, state):
    """The node is killed during the put that this verb causes, and cannot repeat it. Returns what lets it arrive.

    Without a verb, the put is one that the leader makes by itself.
    """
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
    if verb:
        site("model", verb, "m@1")
    eventually("the put had begun", begun.is_set)
    site.kill_all()
    wake(site)
    return may_arrive.set


def imported(world, site, home):
    site.kill_all()
    return fresh(world, QUICK).json("bucket", "import", home.url, "--key", home.key)["imported"]


def replaced(home, old):
    eventually("the record was replaced", lambda: records(home) and set(old).isdisjoint(records(home)))


@pytest.mark.parametrize("retires", ["before", "after"])
def test_a_late_deletion_does_not_undo_the_undelete_of_a_retired_version(world, retires):
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    if retires == "before":
        old = records(home)
        site("model", "retire", "m@1")
        replaced(home, old)
    arrive = abandon_put(site, home, "delete", ".deleted")
    old, hook = records(home), home.liar.hook
    home.liar.hook = lambda each: "denied" if "versions/" in each.prefix + each.name else None
    site("model", "undelete", "m@1")
    site("model", "retire", "m@1")
    home.liar.hook = hook
    replaced(home, old)
    site.kill_all()
    arrive()
    records_say(home, "deleted", "listed")
    same(imported(world, site, home), ["m@1"], "the import has brought")


def test_a_late_undelete_does_not_undo_a_deletion(world):
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    site("model", "delete", "m@1")
    records_say(home, "deleted")
    old = records(home)
    arrive = abandon_put(site, home, "undelete", ".listed")
    site("model", "delete", "m@1")
    replaced(home, old)
    site.kill_all()
    arrive()
    records_say(home, "deleted", "listed")
    same(imported(world, site, home), [], "the import has brought")
