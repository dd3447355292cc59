"""A repository gets a new address. The copy has the proofs of the old place."""

import threading

from harness.checks import expect, same
from harness.places import Bucket, Folder
from harness.sites import Site
from harness.times import moment, now
from harness.waits import eventually

from .damage import flipped


def drilled(world):
    site, place = world.site(), world.folder()
    site.publish("m@1", size=900_000)
    site.adopt(place)
    site.back_up()
    site("backup", "verify", "--level", "all")
    site("backup", "verify", "--level", "drill")
    return site, place


def largest(place): return max(place.all_names(), key=lambda name: len(place.read(name)))


def copy_of(world, place, change=lambda data: data):
    """`change` gives the bytes of its largest object, or None."""
    copy = Folder(world.path("copy"), place.key, place.directory)
    copy.write(largest(copy), change(copy.read(largest(copy))))
    return copy


def moves(site, place, **options): return site("backup", "init", place.url, "--key", place.key, "--paused", **options)


def test_a_repository_moves_only_to_a_copy_that_has_its_backups(world):
    """Without the old place, the cluster moves and knows the damage."""
    site, place = drilled(world)
    whole, partial = copy_of(world, place), copy_of(world, place, lambda _: None)
    moves(site, partial, status=2, says="stays where it is")
    expect("NOT empty" not in moves(site, whole, says="has moved").text, "it warned of a separate place")
    inner = Folder(world.path("copy"), place.key, whole.directory)
    inner.directory.rename(whole.directory / "new")
    site("backup", "init", whole.url + "/new", "--key", place.key, "--paused", says="Do NOT empty the old place")
    whole.directory.rename(world.path("gone"))
    moves(site, partial, says="damaged backups")
    site("backup", "list", status=None, says="DAMAGED")


def test_no_proof_of_the_old_place_counts_for_a_copy(world):
    """The copy has a wrong bit, which only a deeper check finds."""
    site, place = drilled(world)
    eventually("the status showed the drill", lambda: "drilled" in site("status", status=None).text)
    copy = copy_of(world, place, flipped)
    moves(site, copy)
    same([each["proven"] for each in world.catalog(copy)["backups"]], ["existence"], "the copy is proven by")
    shown = site("status", status=None).text
    expect("proven" in shown and "drilled" not in shown, shown)
    site("backup", "verify", "--level", "all", status=1)


def test_every_new_address_is_checked(world):
    """One cluster has removed the repository before. Another one is restored, and gets the key with the address."""
    site, place = drilled(world)
    heir = Site.restore(world, place)
    site("backup", "schedule", "remove", "--repository", "main")
    for each in (site, heir):
        moves(each, copy_of(world, place, lambda _: None), says="damaged backups")


def test_a_move_and_a_check_cover_the_backups_from_before_a_restore(world):
    """Only the former cluster's backup has m@1."""
    site, place = drilled(world)
    heir = Site.restore(world, place)
    heir("model", "delete", "m@1", "--now")
    moves(heir, place)
    heir.back_up()
    moves(heir, copy_of(world, place, lambda _: None), status=2, says="stays where it is")
    moves(heir, copy_of(world, place, flipped))
    heir("backup", "verify", "--level", "all", status=1, says="m@1")


def test_a_repository_moves_only_to_a_copy_that_has_its_archive(world):
    """The copy lacks the moments between two backups, and the marks that would show that."""
    site, place = world.site(), world.folder()
    site.adopt(place, "--every", "1d")
    site.archived(place)
    site.write("a")
    site.archived(place)
    site.back_up()
    site("backup", "schedule", "pause")
    copy = Folder(world.path("copy"), place.key, place.directory)
    for name in [*copy.names("feed/"), *copy.names("marks/")]:
        copy.write(name, None)
    moves(site, copy, status=2, says="the archive after")


def test_a_repository_moves_only_to_a_copy_that_has_its_marks(world):
    """Only a mark tells that nothing was written after the last piece of the archive."""
    site, place = world.site(), world.folder()
    site.adopt(place, "--every", "1d", "--archive-every", "1s")
    site.archived(place)
    site.write("a")
    site.archived(place)
    then = now()
    site.archived(place)
    site("backup", "schedule", "pause")
    copy = Folder(world.path("copy"), place.key, place.directory)
    for name in copy.names("marks/"):
        copy.write(name, None)
    world.restores(place, site.state, "--at", moment(then))
    moves(site, copy, status=2, says="the archive after")


def test_a_move_compares_the_sound_parts_of_a_damaged_backup(world):
    """That backup has the only copy of kept@1."""
    site, place = world.site(), world.folder()
    site.adopt(place)
    site.publish("bad@1", size=900_000, files=1)
    site.publish("kept@1", size=800_000, files=1)
    first = site.back_up()["id"]
    bad, kept = sorted(place.names("objects/"), key=lambda name: -len(place.read(name)))[:2]
    site.delete("bad@1")
    site.delete("kept@1")
    site.back_up()
    place.write(bad, None)
    site("backup", "verify", status=1)
    for name, says in [(kept, "lacks 1 object"), ("backups/" + first, "lacks the backup " + first)]:
        copy = Folder(world.path("copy"), place.key, place.directory)
        copy.write(name, None)
        moves(site, copy, status=2, says=says)
    moves(site, Folder(world.path("copy"), place.key, place.directory), says="damaged backups")


def test_a_move_does_not_bring_back_a_failure_that_a_later_drill_has_ended(world):
    """An object was away for one drill."""
    site, place = drilled(world)
    name = largest(place)
    data = place.read(name)
    place.write(name, None)
    site("backup", "verify", "--level", "drill", status=1)
    (place.directory / name).write_bytes(data)
    site("backup", "verify", "--level", "drill")
    copy = copy_of(world, place)
    moves(site, copy)
    same([each["proven"] for each in world.catalog(copy)["backups"]], ["existence"], "the copy is proven by")


def test_a_move_loses_no_backup_that_is_made_meanwhile(world):
    """One backup ends while the copy is verified, and one while the two places are compared."""
    liar = world.liar()
    site, place = world.site(environment=liar.environment), Bucket(liar, world.seed.key, world.seed.objects)
    site.adopt(place)
    site.back_up()

    def held_move(listing):
        copy, seen, go = place.copy(), [], threading.Event()

        def hook(request):
            if copy.asks(request, "LIST", "objects/") and (listing == "first" or seen):
                seen.append("held")
                go.wait(60)
            elif place.asks(request, "LIST", "objects/") and copy.names("proofs/") and not seen:
                seen.append("compared")
        liar.hook = hook
        moving = site.begin("backup", "init", copy.url, "--key", place.key, "--paused")
        eventually("the move was held", lambda: "held" in seen)
        return moving, go
    moving, go = held_move("first")
    made = site.back_up()["id"]
    go.set()
    moving.end(2, "lacks the backup " + made)
    moving, go = held_move("last")
    before, running = place.names("backups/"), site.begin("backup", "run")
    eventually("the old place had the backup", lambda: len(place.names("backups/")) > len(before))
    go.set()
    moving.end(0, "has moved")
    running.end("failure")


def test_a_check_finds_the_damaged_archive_of_a_restored_cluster(world):
    """The former cluster has made more backups than this one."""
    site, place = world.site(), world.folder()
    site.adopt(place)
    for key in "abc":
        site.write(key)
        site.back_up()
    heir = Site.restore(world, place)
    heir.adopt(place, "--every", "1d")
    heir.archived(place)
    before = set(place.names("feed/"))
    heir.write("d")
    heir.archived(place)
    heir("backup", "schedule", "pause")
    for name in set(place.names("feed/")) - before:
        place.write(name, None)
    heir("backup", "verify", "--level", "all", status=1, says="archive")
    world("backup", "verify", "--level", "all", *place.options, status=1, says="archive")
