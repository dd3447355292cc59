"""A repository gets a new address. The copy has the proofs of the old place."""

from damage import flipped
from places import Folder
from world import Site, eventually, expect, same, test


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


@test
def a_repository_moves_only_to_a_copy_that_has_its_backups(world):
    """Without the old place, the cluster moves and knows the damage."""
    site, place = drilled(world)
    whole, partial = copy_of(world, place), copy_of(world, place, lambda _: None)
    moves(site, partial, status=2, says="stays where it is")
    moves(site, whole, says="has moved")
    whole.directory.rename(world.path("gone"))
    moves(site, partial, says="damaged backups")
    site("backup", "list", status=None, says="DAMAGED")


@test
def no_proof_of_the_old_place_counts_for_a_copy(world):
    """The copy has a wrong bit, which only a deeper check finds."""
    site, place = drilled(world)
    eventually("the status showed the drill", lambda: "drilled" in site("status", status=None).text)
    copy = copy_of(world, place, flipped)
    moves(site, copy)
    same([each["proven"] for each in world.catalog(copy)["backups"]], ["existence"], "the copy is proven by")
    shown = site("status", status=None).text
    expect("proven" in shown and "drilled" not in shown, shown)
    site("backup", "verify", "--level", "all", status=1)


@test
def every_new_address_is_checked(world):
    """One cluster has removed the repository before. Another one is restored, and gets the key with the address."""
    site, place = drilled(world)
    heir = Site.restore(world, place)
    site("backup", "schedule", "remove", "--repository", "main")
    for each in (site, heir):
        moves(each, copy_of(world, place, lambda _: None), says="damaged backups")


@test
def a_move_and_a_check_cover_the_backups_from_before_a_restore(world):
    """Only the former cluster's backup has m@1."""
    site, place = drilled(world)
    heir = Site.restore(world, place)
    heir("model", "delete", "m@1", "--now")
    moves(heir, place)
    heir.back_up()
    moves(heir, copy_of(world, place, lambda _: None), status=2, says="stays where it is")
    moves(heir, copy_of(world, place, flipped))
    heir("backup", "verify", "--level", "all", status=1, says="m@1")


@test
def a_repository_moves_only_to_a_copy_that_has_its_archive(world):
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
