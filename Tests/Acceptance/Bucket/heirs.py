"""A new owner's deletions may be older than the records, and a former owner's objects may have none."""

import os
import threading

from harness.checks import expect, same
from harness.homes import BRIEF, QUICK, status, stored
from harness.waits import eventually, seldom

from .doubles import attached, fresh, names_only, new_repository, owner_of, recovered, restored, source, wake


def records(home): return sorted(name.rsplit("/")[-1] for name in list(home.liar.objects) if "versions/" in name)


def records_say(home, *ends):
    eventually(f"the records said {ends}", lambda: sorted(each.split(".")[-1] for each in records(home)) == list(ends))


def after_an_import(world):
    """An import has undone a deletion, as the guide advises. That cluster is lost too, and a backup is restored."""
    first, home, names = owner_of(world, "m@1")
    place = names_only(first)
    first.delete("m@1")
    records_say(home, "erased")
    first.back_up("--exclude", "*")
    first.nodes[0].kill()
    second = fresh(world)
    second("bucket", "import", home.url, "m@1", "--key", home.key)
    second("bucket", "take-over")
    records_say(home, "listed")
    second.nodes[0].kill()
    return attached(restored(world, place, first.state), home), home, names


def test_a_restored_deletion_does_not_undo_a_later_import(world):
    """Only a purge that names the version removes it."""
    third, home, names = after_an_import(world)
    third("bucket", "take-over")
    seldom("the holds had ended", lambda: not status(third)["holds"])
    third.erase(status=1, says="m@1 is NOT erased")
    home.has_not_deleted(names)
    third("bucket", "purge", "m@1", "--yes")
    home.loses(names)


def test_a_restored_deletion_replaces_no_record_that_fails_for_a_while(world):
    """The server answers 500 for that one object during the take-over, and then gives it again."""
    third, home, _ = after_an_import(world)
    home.liar.hook = lambda each: "internal" if each.method == "GET" and each.name.endswith(".listed") else None
    third("bucket", "take-over")
    third("bucket", "check", status=1, says="NOT erased")
    home.liar.hook = None
    fresh(world)("bucket", "import", home.url, "--key", home.key, says="Imported m@1")


def test_an_import_skips_what_an_heir_deleted_before_its_take_over(world):
    """The version was undeleted once. The heir imports it, deletes it, and then takes the bucket over."""
    first, home, _ = owner_of(world, "m@1", settings=QUICK)
    first("model", "delete", "m@1")
    records_say(home, "deleted")
    first("model", "undelete", "m@1")
    records_say(home, "listed")
    first.nodes[0].kill()
    heir = fresh(world)
    heir("bucket", "import", home.url, "--key", home.key)
    heir("model", "delete", "m@1")
    heir("bucket", "take-over")
    heir("bucket", "check")
    same(fresh(world).json("bucket", "import", home.url, "--key", home.key)["imported"], [], "the import has brought")


def test_a_check_names_an_erased_version_that_a_former_owner_stored_in_part(world):
    """It has objects and no record. The heir has the version from a full backup."""
    former, home = owner_of(world)
    home.liar.hook = lambda each: "denied" if each.method == "PUT" and "versions/" in each.name else None
    former.publish("secret@1")
    eventually("it had objects", lambda: len(home.names) >= 3)
    place = new_repository(former, "main")
    former.back_up("--repository", "main")
    former.nodes[0].kill()
    home.liar.hook = None
    heir = attached(restored(world, place, former.state, settings=BRIEF | {"bucketDelayMilliseconds": 600_000}), home)
    heir.delete("secret@1")
    heir("bucket", "take-over")
    eventually("the hold had ended", lambda: not status(heir)["holds"])
    said = heir.erase(status=None).text
    expect(not home.names or "NOT erased" in said, (len(home.names), said))


def test_a_check_names_an_erased_version_whose_marks_a_recovery_has_dropped(world):
    """The puts have arrived, but could not be read back. So it has marks and no record. A recovery follows."""
    site, home = owner_of(world)
    home.liar.hook = lambda each: "denied" if each.method == "GET" and "chunks/" in each.name else None
    site.publish("secret@1")
    eventually("it had objects", lambda: len(home.names) >= 3)
    site.delete("secret@1")
    site.nodes[0].kill()
    home.liar.hook = None
    wake(recovered(site))("bucket", "take-over")
    seldom("the hold had ended", lambda: not status(site)["holds"])
    said = site.erase(status=None).text
    expect(not home.names or "NOT erased" in said, (len(home.names), said))


def test_a_restored_deletion_does_not_undo_a_later_restore(world):
    """A restore undoes a deletion. That cluster is lost before its first backup, and the newest backup is restored."""
    first, home, _ = owner_of(world, "m@1")
    place = names_only(first)
    second = restored(world, place, first.state)
    first("model", "delete", "m@1")
    first.back_up("--exclude", "*")
    first.nodes[0].kill()
    attached(second, home)("bucket", "take-over")
    eventually("the record was the second one's", lambda: [each.split(".")[1::2] for each in records(home)] == [
        ["2", "listed"]])
    second.nodes[0].kill()
    third = attached(restored(world, place, first.state), home)
    third("bucket", "take-over")
    third("bucket", "check")
    same(fresh(world).json("bucket", "import", home.url, "--key", home.key)["imported"], ["m@1"], "it has imported")


def test_the_status_shows_a_record_that_cannot_be_written(world):
    """The bucket refuses the record of an undelete. An import would skip the version."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    site("model", "delete", "m@1")
    records_say(home, "deleted")
    home.liar.hook = lambda each: "denied" if each.method == "PUT" and "versions/" in each.name else None
    site("model", "undelete", "m@1")
    seldom("the status showed a fault", lambda: "records" in (site.condition("bucket-unavailable") or ""))
    home.liar.hook = None
    seldom("the fault was over", lambda: not site.condition("bucket-unavailable"))


def test_the_first_status_of_a_restored_cluster_knows_that_its_backups_have_stopped(world):
    """A script may end with that status."""
    site = fresh(world)
    expect(wake(restored(world, names_only(site), site.state)).condition("backup-stopped"), "there is no condition")


def test_a_restored_erasure_does_not_undo_a_later_owners_plain_deletion(world):
    """The second owner could still have undeleted the version."""
    first, home, names = owner_of(world, "m@1")
    place = names_only(first)
    first.delete("m@1")
    records_say(home, "erased")
    first.back_up("--exclude", "*")
    first.nodes[0].kill()
    second = fresh(world)
    second("bucket", "import", home.url, "m@1", "--key", home.key)
    second("bucket", "take-over")
    records_say(home, "listed")
    second("model", "delete", "m@1")
    records_say(home, "deleted")
    second.nodes[0].kill()
    third = attached(restored(world, place, first.state), home)
    third("bucket", "take-over")
    seldom("the holds had ended", lambda: not status(third)["holds"])
    third.erase(status=None)
    home.has_not_deleted(names)


def test_a_check_names_a_deletion_that_a_second_recovery_has_inherited(world):
    """The deletion is newer than every record, but the bucket has refused its record."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    site.nodes[0].kill()
    wake(recovered(site))("bucket", "take-over")
    site("bucket", "check")
    home.liar.hook = lambda each: "denied" if each.method == "PUT" and "versions/" in each.name else None
    site("model", "delete", "m@1")
    site.nodes[0].kill()
    home.liar.hook = None
    wake(recovered(site))("bucket", "take-over")
    said = site("bucket", "check").text
    imported = fresh(world).json("bucket", "import", home.url, "--key", home.key)["imported"]
    expect(not imported or "m@1" in said, (imported, said))


def restored_twice(world, first, home, *words):
    """One restore undoes the deletion of m@1, and writes its only record. The next one has the deletion again."""
    place = new_repository(first, "main")
    first.back_up()
    second = restored(world, place, first.state)
    first.delete("m@1")
    if words:
        first(*words)
    first.back_up()
    first.nodes[0].kill()
    attached(second, home)("bucket", "take-over")
    records_say(home, "listed")
    second.nodes[0].kill()
    third = attached(restored(world, place, first.state), home)
    third("bucket", "take-over")
    return third


def test_a_restored_erasure_does_not_undo_a_later_full_restore(world):
    """The first owner has erased the version and its record."""
    first, home, _ = owner_of(world, "m@1")
    third = restored_twice(world, first, home, "bucket", "purge", "--erased", "--yes")
    names = home.names
    seldom("the holds had ended", lambda: not status(third)["holds"])
    third.erase(status=1, says="m@1 is NOT erased")
    home.has_not_deleted(names)


def test_a_restored_deletion_does_not_undo_the_restore_of_a_version_that_was_waiting(world):
    """The first owner has never stored the version."""
    first, home = owner_of(world, settings=BRIEF | {"bucketDelayMilliseconds": 600_000})
    first.publish("m@1")
    home.outlast_grace(restored_twice(world, first, home))
    same(fresh(world).json("bucket", "import", home.url, "--key", home.key)["imported"], ["m@1"], "it has imported")


def test_a_purge_of_a_name_spares_a_former_owners_version_with_that_name(world):
    """The new owner has used the name again. It lists its own version, and then erases it."""
    former, home, objects = owner_of(world, "m@1")
    former.nodes[0].kill()
    site = fresh(world)
    site("bucket", "set", home.url, "--key", home.key)
    site("bucket", "take-over")
    home.store(site, "m@1")
    eventually("the other hold had ended", lambda: sum("holds/" in name for name in list(home.liar.objects)) == 1)
    site("bucket", "purge", "m@1", "--yes", status=1, says="add --content")
    site.delete("m@1")
    site("bucket", "purge", "m@1", "--yes", status=1, says="add --content")
    site("bucket", "purge", "m@1", "--content", "0" * 16, "--yes", status=3, says="No such version")
    home.has_not_deleted(objects)


def with_wrong_bit(data): return data[:-100] + bytes([data[-100] ^ 1]) + data[-99:]


def test_a_full_check_reads_an_object_that_it_has_found_itself(world):
    """The object is away when a restored cluster gets the key, and comes back with a wrong bit."""
    former, home = owner_of(world, settings=QUICK)
    home.liar.hook = lambda request: "denied" if request.method == "PUT" and "chunks/" in request.name else None
    former.publish("m@1")
    place = names_only(former)
    home.liar.hook = None
    stored(former)
    records_say(home, "listed")
    former.nodes[0].kill()
    name, = home.largest(1)
    data = home.liar.objects[name]
    home.liar.change({name: None})
    site = attached(restored(world, place, former.state, settings=QUICK), home)
    site("bucket", "check", status=1)
    home.liar.change({name: with_wrong_bit(data)})
    site("bucket", "check", "--all", status=1, says="m@1 cannot be pulled")


def test_a_full_check_reads_the_versions_that_are_imported_meanwhile(world):
    """The bucket holds the check up at one version, and the other one has a wrong bit."""
    former, home, *versions = owner_of(world, "a@1", "b@1", settings=QUICK)
    records_say(home, "listed", "listed")
    former.nodes[0].kill()
    site = fresh(world, QUICK)
    site("bucket", "set", home.url, "--key", home.key)
    first, imported = [], threading.Event()

    def hold_up(request):
        if request.method == "GET" and any(request.name in each for each in versions) and not first:
            first.append(request.name)
            imported.wait(60)
    home.liar.hook = hold_up
    check = site.begin("bucket", "check", "--all")
    eventually("the check read an object", lambda: first)
    other = next(each for each in versions if first[0] not in each)
    name = max(other, key=lambda name: len(home.liar.objects[name]))
    home.liar.change({name: with_wrong_bit(home.liar.objects[name])})
    site("bucket", "import", home.url, "--key", home.key, status=1, says="damaged")
    imported.set()
    check.end(status=1)


def test_a_full_check_follows_a_record_that_is_replaced_meanwhile(world):
    """The owner deletes a damaged version while a reader's check is at its first object."""
    owner, home, objects = owner_of(world, "m@1", settings=QUICK)
    records_say(home, "listed")
    name = max(objects, key=lambda name: len(home.liar.objects[name]))
    home.liar.change({name: with_wrong_bit(home.liar.objects[name])})
    site = fresh(world, QUICK)
    site("bucket", "set", home.url, "--key", home.key)
    reads, replaced = threading.Event(), threading.Event()

    def hold_up(request):
        if request.method == "GET" and request.name in objects and request.source == source(site):
            reads.set()
            replaced.wait(60)
    home.liar.hook = hold_up
    check = site.begin("bucket", "check", "--all")
    eventually("the check read an object", reads.is_set)
    owner("model", "delete", "m@1")
    records_say(home, "deleted")
    replaced.set()
    check.end(status=1)
    expect("m@1 is damaged" in check.text, check.text)


def test_an_import_reports_the_damage_that_a_check_has_found(world):
    """The import itself reads too little to find a wrong bit."""
    former, home, objects, _ = owner_of(world, "bad@1", "good@1", settings=QUICK)
    former.nodes[0].kill()
    sound = {name: data for name in objects if len(data := home.liar.objects[name]) > 10_000}
    home.liar.change({name: with_wrong_bit(data) for name, data in sound.items()})
    site = fresh(world, QUICK)
    site("bucket", "set", home.url, "--key", home.key)
    site("bucket", "check", "--all", status=1, says="bad@1")
    found = site.json("bucket", "import", home.url, "--key", home.key, status=1)
    same([each["name"] for each in found["failed"]], ["bad@1"], "the import names")
    same(found["imported"], ["good@1"], "the import has brought back")
    site("bucket", "import", home.url, "--key", home.key, status=1, says="bad@1")
    home.liar.change(sound)
    site("bucket", "import", home.url, "--key", home.key)


def test_an_import_reports_a_later_version_that_shares_a_damaged_object(world):
    """The check has never seen that version."""
    former, home = owner_of(world, settings=QUICK)
    content = {"w.bin": os.urandom(30_000)}
    name = max(home.store(former, "m@1", content=content), key=lambda name: len(home.liar.objects[name]))
    home.liar.change({name: with_wrong_bit(home.liar.objects[name])})
    records_say(home, "listed")
    site = fresh(world, QUICK)
    site("bucket", "set", home.url, "--key", home.key)
    site("bucket", "check", "--all", status=1, says="m@1")
    damaged = home.liar.objects[name]
    home.store(former, "m@2", content=content | {"notes": b"new"})
    records_say(home, "listed", "listed")
    former.nodes[0].kill()
    expect(home.liar.objects.get(name) == damaged, "the owner has replaced the object")
    site("bucket", "import", home.url, "--key", home.key, "m@2", status=1, says="damaged")
