"""What an import brings after retirements and old disks, and what protects it from a running owner."""

import threading

import pytest

from harness.checks import expect, same
from harness.homes import QUICK, status, stored
from harness.waits import eventually, seldom

from .doubles import attached, cloned_with_claims, fresh, holding, names_only, owner_of, restored, source
from .heirs import records_say
from .late_records import imported


def test_a_retired_version_does_not_come_back_as_latest(world):
    site, home, *_ = owner_of(world, "m@1", "m@2")
    site("model", "retire", "m@2")
    site("bucket", "check")
    site.kill_all()
    heir = fresh(world)
    heir("bucket", "import", home.url, "--key", home.key, says="Imported m@2")
    same(heir.pull("m"), site.state.models["m@1"], "latest has")


def test_an_import_gives_latest_only_to_a_model_that_has_none(world):
    """A version that the importer has freed comes back only by its full name."""
    site, home, *_ = owner_of(world, "m@f", "m@a", "n@f")
    site.kill_all()
    heir = fresh(world)
    own, importing = heir.publish("n@own"), ("bucket", "import", home.url, "--key", home.key)
    heir(*importing, says="holdfast model alias set n latest f")
    same((heir.pull("m"), heir.pull("n")), (site.state.models["m@a"], own), "the latest versions have")
    heir("model", "delete", "n@f", "--now")
    heir(*importing, status=1, says="holdfast model undelete n@f")
    heir(*importing, "n@f", says="Imported n@f")
    same((heir.pull("n@f"), heir.pull("n")), (site.state.models["n@f"], own), "the version and latest have")


@pytest.mark.parametrize("is_retired", [True, False])
def test_an_old_disk_does_not_undo_an_undelete_and_says_so(world, is_retired):
    site, home, _ = owner_of(world, "m@1")
    if is_retired:
        site("model", "retire", "m@1")
    site("model", "delete", "m@1")
    records_say(home, "deleted")
    start_image = cloned_with_claims(site, home)
    site("model", "undelete", "m@1")
    records_say(home, "listed")
    site.kill_all()
    image = start_image()
    image("bucket", "check", says="An import would bring m@1 back")
    seldom("the status warned", lambda: "m@1" in (image.condition("bucket-growing") or ""))
    same(fresh(world).json("bucket", "import", home.url, "--key", home.key)["imported"], ["m@1"], "it has imported")
    image("model", "undelete", "m@1")
    seldom("the warning had ended", lambda: not image.condition("bucket-growing"))


def test_a_new_deletion_at_an_old_disk_is_recorded_after_the_advised_undelete(world):
    site, home, _ = owner_of(world, "m@1")
    start_image = cloned_with_claims(site, home)
    site("model", "delete", "m@1")
    records_say(home, "deleted")
    site("model", "undelete", "m@1")
    records_say(home, "listed")
    site.kill_all()
    image = start_image()
    image("bucket", "check")
    image("model", "delete", "m@1")
    image("bucket", "check", says="An import would bring m@1 back")
    image("model", "undelete", "m@1")
    image("model", "delete", "m@1")
    records_say(home, "deleted")
    same(imported(world, image, home), [], "the import has brought")


def test_an_import_without_a_hold_names_what_the_owner_has_erased_meanwhile(world):
    """The hold works again before the import ends."""
    site, home, _, last = owner_of(world, "a@1", "z@1", settings=QUICK)
    reader = attached(fresh(world, QUICK), home)
    stalled, may_hold, may_end = threading.Event(), threading.Event(), threading.Event()
    world.closing.callback(may_end.set)

    def hook(each):
        if each.source == source(reader) and each.method == "GET" and each.name in last:
            stalled.set()
            may_end.wait()
        return "denied" if (each.source, each.method) == (source(reader), "PUT") and not may_hold.is_set() else None
    home.liar.hook = hook
    running = reader.begin("bucket", "import", home.url, "--key", home.key, "--json")
    eventually("the import had reached z@1", stalled.is_set)
    site.delete("a@1")
    site.erase(says="a@1 is erased")
    may_hold.set()
    holding(reader, home)
    may_end.set()
    found = running.end(1).json
    same((found["imported"], [each["name"] for each in found["failed"]], "holdTrouble" in found),
         (["z@1"], ["a@1"], True), "the import reports")


def test_a_late_put_of_an_older_hold_leaves_an_import_protected(world):
    site, home, names = owner_of(world, "m@1", settings=QUICK)
    reader = attached(fresh(world, QUICK), home)
    late = eventually("the reader had a hold", lambda: {
        each.name: home.liar.objects[each.name] for each in list(home.liar.requests)
        if (each.source, each.method) == (source(reader), "PUT") and "holds/" in each.name
        and each.name in home.liar.objects})
    reader("bucket", "import", home.url, "--key", home.key)
    reader.kill_all()
    home.liar.change(late)
    site.delete("m@1")
    site.erase(status=1, says="Another cluster holds it")
    home.has_not_deleted(names)


@pytest.mark.parametrize("cause", ["take-over", "undelete"])
def test_a_version_waits_while_its_record_still_says_deleted(world, cause):
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    place = names_only(site)
    site("model", "delete", "m@1")
    records_say(home, "deleted")
    home.liar.hook = lambda each: "denied" if each.method == "PUT" and "versions/" in each.name else None
    if cause == "undelete":
        site("model", "undelete", "m@1")
        eventually("the version waited", lambda: status(site)["waitingBytes"])
    else:
        site.kill_all()
        site = attached(restored(world, place, site.state, settings=QUICK), home)
        site("bucket", "take-over")
        expect(status(site)["waitingBytes"], "nothing waits")
    home.liar.hook = None
    stored(site)
    same(imported(world, site, home), ["m@1"], "the import has brought")
