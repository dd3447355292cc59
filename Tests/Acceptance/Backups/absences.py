"""A server that lists an object and answers 404 for it, and documents and pieces that are lost."""

import threading

from harness.checks import expect, same
from harness.pairs import follow
from harness.places import Bucket
from harness.waits import eventually

from .damage import flipped, two_models
from .moves import moves

GONE = (404, "NoSuchKey")


def hide(place, *folders, fault=GONE):
    place.liar.hook = lambda each: fault if any(place.asks(each, "GET", folder) for folder in folders) else None


def with_last_copy(world, deletes=True):
    """Returns the site, its repository, and the ID and the state of a drilled backup. Only that one has m@1."""
    liar = world.liar()
    site, place = world.site(environment=liar.environment), Bucket(liar, world.seed.key, world.seed.objects)
    site.adopt(place)
    site.publish("m@1")
    state, first = site.state, site.back_up()["id"]
    site("backup", "verify", "--level", "drill")
    if deletes:
        site.delete("m@1")
    return site, place, first, state


def keep_little(site):
    site("backup", "schedule", "set", "--every", "1d", "--keep-moments", 0, "--verify-every", 0, "--drill-every", 0,
         "--yes")
    site("backup", "schedule", "resume")


def test_a_false_404_lets_no_sweep_harm_a_backup(world):
    """Neither for its claim nor for its manifest."""
    site, place, first, state = with_last_copy(world)
    for folder, status in [("needs/", 1), ("backups/", 69)]:
        second = site.back_up()["id"]
        site.back_up()
        hide(place, folder + first)
        world("backup", "forget", second, *place.options, status=status, says=first)
        hide(place)
        world.restores(place, state, first)
    hide(place, "backups/" + first)
    world("backup", "forget", first, *place.options, status=69, says="does not give it")


def test_a_false_404_lets_the_retention_remove_no_proven_backup(world):
    """Only its drill keeps that backup. A new leader has no document in its memory."""
    site, place, first, state = with_last_copy(world)
    keep_little(site)
    for folder, fault in [("proofs/", GONE), ("proofs/", "flip"), ("backups/" + first, GONE)]:
        site.nodes[0].kill()
        hide(place, folder, fault=fault)
        site.start(site.nodes[0])
        site.back_up()
        hide(place)
        site.back_up()
    hide(place, "needs/" + first)
    site("backup", "verify", "--level", "drill", first, status=1)
    hide(place)
    site.back_up()
    site.back_up()
    world.restores(place, state, first)


def test_a_drill_ends_what_a_damaged_proof_keeps(world):
    """Until then, the status names the proof."""
    site, place, first, _ = with_last_copy(world)
    for name in place.names("proofs/"):
        place.write(name, flipped(place.read(name)))
    site.nodes[0].kill()
    site.start(site.nodes[0])
    keep_little(site)
    site.back_up()
    site("backup", "list", status=None, says="cannot be read, so backup " + first)
    site("backup", "verify", "--level", "drill")
    site.back_up()
    expect(first not in world.listed(place), "the older backup has stayed")


def test_a_move_lets_the_retention_remove_no_drilled_backup(world):
    """No newer backup has passed a drill at either place."""
    site, place, first, state = with_last_copy(world)
    site.back_up()
    copy = place.copy()
    moves(site, copy)
    keep_little(site)
    site.back_up()
    site.back_up()
    world.restores(copy, state, first)


def with_failed_successor(world):
    """A newer backup has m@1 too, has passed a drill, and has failed since. Also returns the name of that proof."""
    site, place, first, state = with_last_copy(world, deletes=False)
    before = set(place.names("objects/"))
    site.write("key")
    second = site.back_up()["id"]
    site("backup", "verify", "--level", "drill")
    site.delete("m@1")
    for name in set(place.names("objects/")) - before:
        place.write(name, flipped(place.read(name)))
    passes = set(place.names("proofs/"))
    site("backup", "verify", second, "--level", "all", status=1)
    failure, = set(place.names("proofs/")) - passes
    return site, place, first, state, failure


def test_a_backup_that_has_failed_replaces_no_drilled_one(world):
    """Not while the proof of its failure is misread, and not after a move."""
    site, place, first, state, failure = with_failed_successor(world)
    site.nodes[0].kill()
    hide(place, failure, fault="flip")
    site.start(site.nodes[0])
    keep_little(site)
    site.back_up()
    hide(place)
    site("backup", "schedule", "pause")
    copy = place.copy()
    moves(site, copy)
    keep_little(site)
    site.back_up()
    site.back_up()
    world.restores(copy, state, first)


def test_a_restore_that_cannot_read_the_claim_of_its_backup_says_so(world):
    """Nothing protects it from a sweep."""
    _, place, first, state = with_last_copy(world)
    same(world.restores(place, state, first)["isProtected"], True, "with that claim, its protection is")
    hide(place, "needs/" + first)
    same(world.restores(place, state, first)["isProtected"], False, "its protection is")


def test_a_false_404_for_its_claim_harms_no_running_restore(world):
    """Somebody forgets the backup that it reads."""
    site, place, first, state = with_last_copy(world)
    site.back_up()
    site("backup", "verify", "--level", "drill")
    held, go, directory = threading.Event(), threading.Event(), world.path("restored")

    def hook(request):
        if not held.is_set() and place.asks(request, "GET", "objects/") and place.names("needs/restore-"):
            held.set()
            go.wait(60)
        elif held.is_set() and place.asks(request, "GET", "needs/restore-"):
            return GONE
    place.liar.hook = hook
    running = world.begin("backup", "restore", first, "--data", directory, *place.options)
    expect(held.wait(60), "no object was read")
    world("backup", "forget", first, *place.options, status=69, says="no space is freed")
    go.set()
    running.end(0)
    world.holds(state, "--local", directory)


def test_a_false_404_for_a_list_harms_no_running_backup(world):
    """Somebody forgets the older backup just before the new one, which uses its list, writes its manifest."""
    liar = world.liar()
    site, place = world.site(environment=liar.environment), Bucket(liar, world.seed.key, world.seed.objects)
    site.adopt(place)
    site.publish("m@1")
    first, held, go = site.back_up()["id"], threading.Event(), threading.Event()

    def hook(request):
        if place.asks(request, "PUT", "backups/"):
            held.set()
            go.wait(60)
        elif held.is_set() and not go.is_set() and place.asks(request, "GET", "objects/"):
            return GONE
    liar.hook = hook
    running = site.begin("backup", "run", "--json")
    expect(held.wait(60), "no manifest was put")
    world("backup", "forget", first, *place.options, "--yes", status=69, says="no space is freed")
    go.set()
    world.restores(place, site.state, running.end(0).json["id"])


def test_a_move_needs_a_manifest_that_the_old_place_does_not_give_now(world):
    """The same 404 has made the copying tool skip it."""
    site, place, first, _ = with_last_copy(world)
    site.back_up()
    copy = place.copy()
    copy.write("backups/" + first, None)
    hide(place, "backups/" + first)
    moves(site, copy, status=2, says="lacks the backup " + first)


def test_a_proven_backup_outlives_its_claim(world):
    """Only that backup has hurt@1. No space is freed until somebody forgets it."""
    site, place, _, first = two_models(world)
    state = site.state
    site.delete("hurt@1")
    second = site.back_up(*place.options)
    site.back_up(*place.options)
    world("backup", "verify", *place.options)
    place.write("needs/" + first["id"], None)
    world("backup", "forget", second["id"], *place.options, status=1, says=first["id"])
    world("backup", "verify", *place.options, status=1, says=first["id"])
    world.restores(place, state, first["id"])
    world("backup", "forget", first["id"], *place.options, says="freed")
    world("backup", "verify", "--level", "all", *place.options)


def with_piece(world, site):
    """Returns a repository, and the names and the first revision of a piece of its archive that is not the oldest."""
    place = world.folder()
    site.adopt(place, "--every", "1d")
    site.archived(place)
    site.write("z")
    site.archived(place)
    before, first = set(place.names("feed/")), world.catalog(place)["ranges"][-1]["throughRevision"] + 1
    site.write("a")
    site.archived(place)
    return place, set(place.names("feed/")) - before, first


def test_a_check_names_a_gap_between_two_backups(world):
    """The piece has a wrong bit, and is lost later. A shallow check does not end the warning about the bit."""
    site = world.site()
    place, pieces, first = with_piece(world, site)
    site.write("b")
    site.archived(place)
    site.back_up()
    site("backup", "schedule", "pause")
    same(site.json("backup", "verify").get("archiveGaps"), None, "the gaps of a whole archive are")
    for name in pieces:
        place.write(name, flipped(place.read(name)))
    for level, status in [("all", 1), ("existence", 1), ("metadata", 0)]:
        site("backup", "verify", "--level", level, status=status)
        eventually("the status showed the damage", lambda: site.condition("backup-damaged"))
    for name in pieces:
        place.write(name, None)
    same(site.json("backup", "verify", status=1)["archiveGaps"], [first], "the gaps are")
    site("backup", "verify", status=1, says="INCOMPLETE: The archive has 1 gap")


def test_a_check_names_a_gap_before_a_switchover(world):
    """The last piece of the former primary is lost."""
    old, new = world.site(), world.site()
    follow(new, old)
    new.token = old.token
    place, pieces, first = with_piece(world, old)
    old("site", "switchover", "--timeout", 60)
    new.write("b")
    new.back_up()
    same(new.json("backup", "verify").get("archiveGaps"), None, "the gaps of a whole archive are")
    for name in pieces:
        place.write(name, None)
    same(new.json("backup", "verify", status=1)["archiveGaps"], [first], "the gaps are")


def test_a_switchover_leaves_no_gap_before_the_last_backup(world):
    """The former primary has made a backup, but has not archived the writes before it."""
    old, new = world.site(), world.site()
    follow(new, old)
    new.token = old.token
    place, _, _ = with_piece(world, old)
    old("backup", "schedule", "pause")
    old.write("unarchived")
    state, revision = old.state, old.status()["revision"]
    old.write("b")
    old.back_up()
    old("site", "switchover", "--timeout", 60)
    new("backup", "schedule", "resume")
    new.back_up()
    same(new.json("backup", "verify").get("archiveGaps"), None, "the gaps are")
    world.restores(place, state, "--revision", revision)
