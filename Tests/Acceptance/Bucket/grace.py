"""Deleting is slow: marks, the grace period, holds, erasing and purging."""

import struct
import threading
import time

from harness.checks import expect, same
from harness.conditions import condition, no_condition
from harness.homes import BRIEF, EXTENSIBLE, GRACE_SECONDS, QUICK, drop_cache, status, stored
from harness.waits import eventually, seldom

from .doubles import (attached, copied, fresh, holding, in_terminal, names_only, owner_of, reads_all_from_the_bucket,
                      recovered, restored, source, wake)


def marked(site, count):
    return eventually(f"{count} objects were marked", lambda: (now := status(site))["markedObjects"] == count and now)


def reader_beside(site, home): return holding(wake(recovered(copied(site))), home)


def test_freed_objects_wait_for_the_grace_period(world):
    """Then they go without any command. The other version stays."""
    site, home, kept, names = owner_of(world, "kept@1", "m@1")
    begin = time.monotonic()
    site.delete("m@1")
    expect(home.loses(names) >= begin + GRACE_SECONDS, "an object was deleted early")
    same((marked(site, 0)["markedBytes"], set(home.names)), (0, kept), "the rest is")


def test_no_wrong_clock_shortens_the_grace_period_or_a_hold(world):
    """The owner's clock leaps while it runs and while it is down. After a larger leap, S3 would refuse its requests."""
    site, home, held = owner_of(world, "held@1")
    clock = world.work / "clock"
    clock.write_bytes(bytes(16))
    site.options["environment"]["HOLDFAST_INTERPOSER"] = str(world.work)
    reader = reader_beside(site, home)
    site.delete("held@1")
    names = home.store(site, "m@1")
    home.outlast_grace(site)
    begin = time.monotonic()
    holding(reader, home).nodes[0].kill()
    site.delete("m@1")

    def leap(seconds):
        with open(clock, "r+b") as file:
            file.write(struct.pack("<q", seconds * 10**9))
    holding(site, home)
    leap(400)
    holding(holding(site, home), home).nodes[0].kill()
    leap(800)
    wake(site)
    expect(home.loses(names | held) >= begin + GRACE_SECONDS, "an object was deleted early")


def test_a_backup_without_the_bytes_extends_the_grace_period_up_to_its_limit(world):
    """`backup list` shows the limit. A version that the backup does not list gets no extension."""
    site, home, names = owner_of(world, "m@1", settings=EXTENSIBLE)
    place, saved = names_only(site), site.state
    # Otherwise the archive would promise the later versions too.
    site("backup", "schedule", "set", "--keep-moments", 0)
    site("backup", "list", says="90 days")
    site.delete("m@1")
    home.outlast_grace(site)
    home.has_not_deleted(names)
    copy = attached(restored(world, place, saved), home)
    copy.holds(saved)
    copy.nodes[0].kill()

    limit = 2 * GRACE_SECONDS
    site, home, names = owner_of(world, "m@1", settings=BRIEF | {"bucketGraceMillisecondsMax": f"{limit}s"})
    names_only(site)
    begin = time.monotonic()
    site.delete("m@1")
    expect(home.loses(names) >= begin + limit, "an object was deleted before the limit")


def test_a_backup_with_the_bytes_extends_nothing(world):
    """Its restore needs no object."""
    site, home, names = owner_of(world, "m@1", settings=EXTENSIBLE)
    place, saved = world.folder(), site.state
    site.adopt(place)
    site.back_up()
    site.delete("m@1")
    home.loses(names)
    world.restores(place, saved)


def test_a_hold_protects_until_its_cluster_is_silent_for_the_grace_period(world):
    """The reader writes nothing but its hold. When it comes back too late, its status names the version."""
    site, home, names = owner_of(world, "m@1")
    reader = reader_beside(site, home)
    for each in (site, reader):
        condition(each, "bucket-shared")
    site.delete("m@1")
    home.outlast_grace(site)
    home.has_not_deleted(names)
    reader.nodes[0].kill()
    deleted = home.loses(names)
    last = max(each.seconds for each in home.liar.requests if (each.source, each.method) == (source(reader), "PUT"))
    expect(deleted >= last + GRACE_SECONDS, "the hold has ended early")
    no_condition(site, "bucket-shared")
    wake(reader)
    eventually("the reader had found the loss by itself", lambda: status(reader)["badObjects"] == len(names))
    drop_cache(reader, reader.nodes[0])
    reader("model", "pull", "m@1", world.path("pulled"), status="failure")
    seldom("the status named the version", lambda: "m@1" in reader("status", status=None).text)
    same([each for each in home.changes() if each.source == source(reader)], [], "the reader's changes are")


def test_an_outage_of_the_bucket_ends_no_hold(world):
    """It lasts longer than the grace period, and the owner is the first to get through again."""
    site, home, names = owner_of(world, "m@1")
    reader = reader_beside(site, home)
    site.delete("m@1")
    home.outlast_grace(site)
    holding(reader, home)
    end = time.monotonic() + GRACE_SECONDS + 1
    is_back = threading.Event()

    def refuse(request):
        if request.seconds > end and (request.source, request.prefix) == (source(site), "home/holds/"):
            is_back.set()
        return None if request.seconds > end and (request.source == source(site) or is_back.is_set()) else "denied"
    home.liar.hook = refuse
    eventually("the owner had listed the holds", is_back.is_set)
    holding(reader, home)
    holding(site, home)
    home.has_not_deleted(names)


def test_a_marked_object_that_is_needed_again_gets_a_new_name(world):
    """So a deletion of the old names does no harm, however late it comes."""
    site, home, names = owner_of(world, "m@1", settings=QUICK)
    files = site.state.models["m@1"]
    site.delete("m@1")
    marked(site, len(names))
    same(len(home.store(site, "again@1", content=files)), len(names), "the number of new objects is")
    home.liar.change(dict.fromkeys(names))
    reads_all_from_the_bucket(site)


def test_a_purge_erases_what_was_deleted_with_now_unless_it_is_held(world):
    """The deletion names that step, the status shows what waits, and the purge says what it has spared."""
    site, home, held = owner_of(world, "held@1", settings=QUICK)
    reader = fresh(world)
    reader("bucket", "import", home.url, "--key", home.key)
    reader.written = site.state
    holding(holding(reader, home), home)
    names, undone = home.store(site, "m@1"), home.store(site, "undone@1")
    site("model", "delete", "undone@1")
    site("model", "delete", "m@1", "--now", says="holdfast bucket purge --erased")
    same(marked(site, len(names))["markedBytes"], sum(len(home.liar.objects[name]) for name in names), "the bytes are")
    site.delete("held@1")
    found = site.json("bucket", "purge", "--erased", "--yes", status=1)
    same((found["objects"], found["heldObjects"]), (len(names), len(held)), "the deleted and held objects are")
    same(set(home.names), held | undone, "the objects are")
    site.erase(status=1, says="hold")
    reads_all_from_the_bucket(reader)
    reader.delete("held@1")
    seldom("the purge erased the rest", lambda: site.erase(status=None) and set(home.names) == undone)


def test_a_purge_lists_models_and_backups_and_asks(world):
    """Nothing goes without a yes. Then all goes that waits, and a stray, but no file of somebody else."""
    site, home, kept, names = owner_of(world, "kept@1", "m@1", settings=QUICK)
    [backup] = world.listed(names_only(site))
    site.delete("m@1")
    marked(site, len(names))
    stray, foreign = f"home/chunks/{'0' * 48}.{1:016x}.{1:016x}", "home/chunks/notes.txt"
    home.liar.change({stray: b"another owner has left this", foreign: b"mine"})
    listed = site("bucket", "purge", "--dry-run", says="m@1").text
    expect(backup in listed, f"the list does not name the backup {backup}: {listed}")
    site("bucket", "purge", status="failure", says="--yes")
    ended, seen = in_terminal(site, "no", "bucket", "purge")
    expect(ended != 0 and "m@1" in seen, f"status {ended} after a no: {seen}")
    home.has_not_deleted(names | {stray})
    same(in_terminal(site, "yes", "bucket", "purge")[0], 0, "the status after a yes is")
    same((set(home.names), marked(site, 0)["markedBytes"]), (kept | {foreign}, 0), "the rest is")
    site("bucket", "purge", "kept@1", "--yes", status=None)
    reads_all_from_the_bucket(site)


def test_a_purge_spares_what_is_held_or_undeleted_unless_it_is_named(world):
    """The former owner has a version that the new one has deleted, and two that the new one never knew."""
    former, home, kept, held = owner_of(world, "kept@1", "held@1")
    heir = restored(world, names_only(former), former.state, settings=QUICK)
    named, other = home.store(former, "named@1"), home.store(former, "other@1")
    holding(former, home).nodes[0].kill()
    attached(heir, home)("bucket", "purge", "--yes", status="failure", says="only reads")
    heir("bucket", "take-over")
    heir.delete("held@1")
    stored(heir)
    heir("bucket", "purge", "--yes", status=1)
    home.has_not_deleted(kept | held | named | other)
    [hold] = seldom("the hold was silent", lambda: [each for each in status(heir)["holds"] if each["isSilent"]])
    heir("bucket", "purge", "--hold", hold["id"], "--yes")
    same(set(home.names) & (held | named | other), named | other, "without the hold, the objects are")
    heir("bucket", "purge", "named", "--yes", says="named@1")
    same(set(home.names) & (named | other), other, "the objects are")
    reads_all_from_the_bucket(heir)


def test_a_purge_deletes_nothing_that_its_question_said_would_stay(world):
    """The reader lets go of the version while the question is on the screen."""
    site, home, names = owner_of(world, "m@1", settings=QUICK)
    reader = fresh(world, QUICK)
    reader("bucket", "import", home.url, "--key", home.key)
    site.delete("m@1")
    seldom("only the version was held", lambda: "m@1 stays" in site("bucket", "purge", "--dry-run").text)
    junk = home.store(site, "junk@1")
    site.delete("junk@1")
    seldom("the other one could go", lambda: "junk@1: " in site("bucket", "purge", "--dry-run").text)

    def let_go():
        reader("model", "delete", "m@1", "--now")
        seldom("the hold had ended", lambda: "m@1: " in site("bucket", "purge", "--dry-run").text)
    same(in_terminal(site, "yes", "bucket", "purge", meanwhile=let_go)[0], 0, "the status is")
    home.loses(junk)
    home.has_not_deleted(names)
