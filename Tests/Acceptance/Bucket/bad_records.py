"""A record that the bucket stores wrongly, or that fails for a while."""

import shutil

from harness.checks import expect, same
from harness.conditions import condition
from harness.copies import UNNEEDED
from harness.homes import QUICK, status, stored
from harness.pairs import await_standby
from harness.waits import eventually

from .doubles import attached, fresh, holding, names_only, new_repository, owner_of, restored, wake
from .heirs import records_say
from .orphans import fail_over, parted


def spoil_next_record(home):
    """The bucket confirms the puts of one record, and stores it with a wrong bit. Returns a list for its name."""
    spoiled = []

    def hook(request):
        if request.method == "PUT" and "versions/" in request.name and spoiled in ([], [request.name]):
            spoiled[:] = [request.name]
            return "flip"
    home.liar.hook = hook
    return spoiled


def is_replaced(home, spoiled):
    eventually("the damaged record was gone", lambda: spoiled and spoiled[0] not in home.liar.objects
               and any("versions/" in name for name in list(home.liar.objects)))


def imports(world, home, *names):
    found = fresh(world).json("bucket", "import", home.url, *names, "--key", home.key)
    same(found["imported"], ["m@1"], "it has imported")


def test_a_first_record_that_fails_its_read_back_is_written_again(world):
    """Its name looks right."""
    site, home = owner_of(world, settings=QUICK)
    site("bucket", "check")
    spoiled = spoil_next_record(home)
    home.store(site, "m@1")
    is_replaced(home, spoiled)
    imports(world, home)


def test_a_record_that_fails_its_read_back_does_not_replace_the_sound_one(world):
    """It is that of an erasure. Only a record leads an import to the objects."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    site("bucket", "check")
    spoiled = spoil_next_record(home)
    site.delete("m@1")
    is_replaced(home, spoiled)
    records_say(home, "erased")
    imports(world, home, "m@1")


def test_a_set_back_deletion_replaces_no_undelete_whose_record_fails_for_a_while(world):
    """The disk goes back to before the undelete. The server answers 500 for that one object meanwhile."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    node, image = site.nodes[0], site.path("image")
    site("model", "delete", "m@1")
    records_say(home, "deleted")
    node.kill()
    shutil.copytree(node.directory, image, ignore=UNNEEDED)
    wake(site)("model", "undelete", "m@1")
    records_say(home, "listed")
    node.kill()
    (image / "bucket-origin").unlink()
    shutil.rmtree(node.directory)
    image.rename(node.directory)
    home.liar.hook = lambda each: "internal" if each.method == "GET" and each.name.endswith(".listed") else None
    wake(site)("bucket", "check", status=None)
    home.liar.hook = None
    imports(world, home)


def test_the_damaged_record_of_a_deleted_version_is_named(world):
    """It may be that of an undelete, so the leader leaves it. Once it is gone, the leader writes a new one."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    site("bucket", "check")
    name, = (name for name in list(home.liar.objects) if "versions/" in name)
    home.liar.change({name: home.liar.objects[name][:-3] + b"bad"})
    site("model", "delete", "m@1")
    site("bucket", "check", status=1, says=name.removeprefix(home.prefix))
    condition(site, "bucket-unavailable")
    site.publish("other@1")
    records_say(home, "listed", "listed")
    expect(status(site)["waitingBytes"], "the status does not count the deletion that lacks its record")
    home.liar.change({name: None})
    site("bucket", "check")
    stored(site)
    imports(world, home, "m@1")


def test_a_spoiled_record_of_an_orphan_is_written_again(world):
    """No row names that version. The damaged record would stop all erasing."""
    old, new, home = parted(world)
    home.store(old, "undone@1")
    old("bucket", "check")
    spoiled = spoil_next_record(home)
    fail_over(old, new)
    eventually("a record was spoiled", lambda: spoiled)
    home.liar.hook = None
    eventually("the orphans were dropped", lambda: old(
        "site", "orphans", "drop", "--through", 10**15, "--yes", status=None).status == 0)
    new("model", "delete", "base@1", "--now")
    await_standby(new, old)
    old.erase(says="base@1 is erased")


def with_damaged_record(world):
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    site("bucket", "check")
    name, = (name for name in list(home.liar.objects) if "versions/" in name)
    home.liar.change({name: home.liar.objects[name][:-3] + b"bad"})
    return site, home


def test_a_check_of_a_full_bucket_names_a_damaged_record(world):
    """The leader cannot write it again."""
    site, home = with_damaged_record(world)
    home.liar.hook = lambda each: "full" if each.method == "PUT" and "holds/" not in each.name else None
    expect("The bucket is full" in site("bucket", "check", status=1, says="record of m@1 is damaged").text, "no cause")
    eventually("the status said so", lambda: site.condition("bucket-unavailable"))


def test_an_undelete_lets_the_leader_repair_a_damaged_record(world):
    """While the version is deleted, the status names the record."""
    site, home = with_damaged_record(world)
    site("model", "delete", "m@1")
    eventually("the status named it", lambda: site.condition("bucket-unavailable"))
    site("model", "undelete", "m@1")
    eventually("the condition ended", lambda: not site.condition("bucket-unavailable"))
    fresh(world)("bucket", "import", home.url, "--key", home.key, says="Imported m@1")


def test_a_check_reads_all_of_a_version_whose_first_record_was_partial(world):
    """The version was freed while it was being stored. A restore undoes that. Later, only the bucket has it."""
    (site, home), taken = owner_of(world, settings=QUICK), []

    def hook(request):
        if request.method == "PUT" and "chunks/" in request.name:
            taken.append(request.name)
            return None if request.name == taken[0] else "denied"
    home.liar.hook = hook
    site.publish("m@1", files=3)
    eventually("one chunk was stored", lambda: site.json("bucket", "status")["bucket"]["objects"] == 1)
    place, state = new_repository(site, "main"), site.state
    site.back_up()
    site.delete("m@1")
    eventually("it had a record", lambda: any("versions/" in name for name in list(home.liar.objects)))
    site.nodes[0].kill()
    home.liar.hook, early = None, {name.split(".")[0] for name in home.names}
    heir = attached(restored(world, place, state, settings=QUICK), home)
    heir("bucket", "take-over")
    stored(heir)
    heir.nodes[0].kill()
    home.liar.change({next(name for name in home.names if name.split(".")[0] not in early): None})
    other = fresh(world, QUICK)
    other("bucket", "set", home.url, "--key", home.key)
    other("bucket", "take-over")
    other("bucket", "check", "--all", status=1, says="m@1 is damaged")


def test_a_check_fails_for_a_freed_version_that_a_reader_needs(world):
    """After a move of the bucket, a script empties the old place if this check passes."""
    site, home, objects = owner_of(world, "m@1", settings=QUICK)
    holding(attached(restored(world, names_only(site), site.state, settings=QUICK), home), home)
    site.delete("m@1")
    site("bucket", "check", "--all")
    home.liar.change({min(objects): home.liar.objects[min(objects)][:-3] + b"bad"})
    site("bucket", "check", "--all", status=1, says="m@1 is damaged")
