"""What a forced promotion leaves in the bucket of the old primary."""

import re

from harness.checks import expect, same
from harness.conditions import condition
from harness.folders import write_files
from harness.homes import BRIEF, QUICK, Home, stored
from harness.pairs import await_standby, follow
from harness.waits import eventually, seldom

from .doubles import attached, fresh, names_only, owner_of, restored, wake


def parted(world, settings=QUICK):
    """A primary with a bucket and the version base@1, whose standby is down."""
    old, new = world.site(settings=settings), world.site(settings=QUICK)
    home = Home(old)
    home.store(old, "base@1")
    part(old, new)
    return old, new, home


def part(old, new):
    """Makes `new` the standby, lets it catch up, and stops it."""
    follow(new, old)
    await_standby(old, new)
    new.token = old.token
    eventually("the standby knew the token", lambda: new("cluster", "status", "--timeout", 2, status=None).status == 0)
    new.nodes[0].kill()


def records(home): return {name for name in list(home.liar.objects) if "versions/" in name}


def fail_over(old, new):
    old.nodes[0].kill()
    wake(new)("site", "promote", "--force", "--accept-loss", "unknown")
    condition(wake(old), "site-fenced")
    old("site", "rejoin", "--timeout", 60)


def test_equal_files_in_another_folder_do_not_stand_in_for_an_import_or_an_orphan(world):
    old, new, home = parted(world)
    files = write_files(old.path("m"), {"w": b"same"})
    old("model", "push", "run@1", files, "--label", "folder=a")
    stored(old)
    other = fresh(world)
    other("model", "push", "run@1", files, "--label", "folder=b")
    other("bucket", "import", home.url, "--key", home.key, status="failure", says="other content")
    fail_over(old, new)
    new("model", "push", "run@1", files, "--label", "folder=b")
    old("site", "orphans", "replay", "--if-unchanged", status=None, says="has that name for another folder")


def test_an_import_skips_a_dropped_orphan(world):
    """The drop fails while the bucket takes no record. It replaces a damaged one."""
    old, new, home = parted(world)
    before = records(home)
    home.store(old, "undone@1")
    home.liar.hook = lambda request: "denied" if request.method == "PUT" and "versions/" in request.name else None
    fail_over(old, new)
    old("site", "orphans", "drop", "--through", 10**15, "--yes", status="failure", says="denies access")
    home.liar.change(dict.fromkeys(records(home) - before, b"damaged"))
    home.liar.hook = None
    old("site", "orphans", "drop", "--through", 10**15, "--yes")
    old.nodes[0].kill()
    other = fresh(world)
    other("bucket", "import", home.url, "--key", home.key)
    same(list(other.versions()), ["base@1"], "the versions are")


def await_orphaned(home):
    eventually("a record said so", lambda: any(name.endswith("orphaned") for name in list(home.liar.objects)))


def take_over_alone(site, home):
    site("bucket", "take-over")
    eventually("the other holds had ended", lambda: sum("holds/" in name for name in list(home.liar.objects)) == 1)
    return site


def heir_of(world, home):
    other = fresh(world)
    other("bucket", "import", home.url, "--key", home.key)
    return take_over_alone(other, home)


def test_a_purge_spares_an_orphan_that_was_stored_after_the_rejoin(world):
    """It was still waiting for the bucket at the failover."""
    old, new, home = parted(world, BRIEF)
    before = set(home.names)
    home.liar.hook = lambda request: "denied" if request.method == "PUT" and "chunks/" in request.name else None
    old.publish("undone@1")
    fail_over(old, new)
    home.liar.hook = None
    await_orphaned(home)
    old.nodes[0].kill()
    objects = set(home.names) - before
    heir_of(world, home)("bucket", "purge", "--yes", says="undone@1 stays")
    home.has_not_deleted(objects)


def test_a_restored_deletion_does_not_overwrite_the_record_of_an_orphan(world):
    """The deletion was undone after the backup."""
    old, new, home = parted(world, BRIEF)
    objects = home.store(old, "undone@1")
    old("model", "delete", "undone@1")
    place = names_only(old)
    old("model", "undelete", "undone@1")
    old("bucket", "check")
    fail_over(old, new)
    await_orphaned(home)
    old.nodes[0].kill()
    second = attached(restored(world, place, old.state), home)
    second("bucket", "take-over")
    second("bucket", "check")
    second.nodes[0].kill()
    heir_of(world, home)("bucket", "purge", "--yes", says="undone@1 stays")
    home.has_not_deleted(objects)


def test_a_running_site_holds_a_version_whose_undelete_is_an_orphan(world):
    """The record says that it is deleted, because the bucket took no record of the undelete."""
    old, new, home = parted(world)
    objects = home.names
    old("model", "delete", "base@1")
    await_standby(old, wake(new))
    old("bucket", "check")
    new.nodes[0].kill()
    home.liar.hook = lambda request: "denied" if request.method == "PUT" and "versions/" in request.name else None
    old("model", "undelete", "base@1")
    fail_over(old, new)
    home.liar.hook = None
    new("model", "delete", "base@1", "--now")
    await_standby(new, old)
    other = fresh(world)
    other("bucket", "set", home.url, "--key", home.key)
    other("bucket", "take-over")
    other("bucket", "purge", "--yes", status=1, says="Another cluster holds")
    home.has_not_deleted(objects)


def test_an_undropped_orphan_keeps_its_record_and_leaves_that_of_an_import(world):
    """A purge names it. Then another cluster imports it, and the old site takes the bucket back."""
    old, new, home = parted(world)
    home.store(old, "undone@1")
    fail_over(old, new)
    await_orphaned(home)
    old("bucket", "purge", "undone@1", "--yes", status=1, says="drop it")
    other = fresh(world)
    other("bucket", "import", home.url, "undone@1", "--key", home.key)
    other("bucket", "take-over")
    other("bucket", "check")
    old("bucket", "take-over")
    old("bucket", "check")
    same(fresh(world).json("bucket", "import", home.url, "--key", home.key)["imported"], ["base@1", "undone@1"],
         "the import has brought")


def test_a_former_owners_deletion_does_not_count_for_an_orphan_with_the_same_files(world):
    """The heir's push was undone before it had a record."""
    former, home, _ = owner_of(world, "m@1")
    content = former.state.models["m@1"]
    former("model", "delete", "m@1")
    former("bucket", "check")
    former.nodes[0].kill()
    old, new = world.site(settings=BRIEF), world.site(settings=QUICK)
    old("bucket", "set", home.url, "--key", home.key)
    old("bucket", "take-over")
    part(old, new)
    home.liar.hook = lambda request: "denied" if request.method == "PUT" and "versions/" in request.name else None
    old.publish("m@1", content=content)
    fail_over(old, new)
    home.liar.hook = None
    await_orphaned(home)
    old.nodes[0].kill()
    objects = home.names
    heir_of(world, home)("bucket", "purge", "--yes", says="m@1 stays")
    home.has_not_deleted(objects)


def test_dropping_an_older_orphan_keeps_the_bytes_of_a_newer_one(world):
    """One failover undoes a retirement. The next one undoes an undelete of the same version."""
    old, new, home = parted(world)
    objects = home.names
    old("model", "retire", "base@1")
    fail_over(old, new)
    await_standby(new, old)
    first = re.search(r"(\d+) \d+ \w+ base@1", old("site", "orphans", "list").text)[1]
    eventually("the sites switched", lambda: new("site", "switchover", status=None).status == 0)
    old("model", "delete", "base@1")
    await_standby(old, new)
    new.nodes[0].kill()
    old("model", "undelete", "base@1")
    fail_over(old, new)
    old("site", "orphans", "drop", "--through", first, "--yes")
    new("model", "delete", "base@1", "--now")
    await_standby(new, old)
    old.erase(status=1, says="base@1 is NOT erased")
    home.has_not_deleted(objects)
    old("site", "orphans", "drop", "--through", 10**15, "--yes")
    seldom("a purge erased it", lambda: old.erase(status=None) and not home.names)


def test_a_check_writes_the_lost_record_of_an_orphan_again(world):
    """Without it, another owner would purge the orphan."""
    old, new, home = parted(world)
    home.store(old, "undone@1")
    fail_over(old, new)
    await_orphaned(home)
    home.liar.change(dict.fromkeys(records(home)))
    old("bucket", "check", "--all")
    await_orphaned(home)


def test_a_purge_does_not_choose_between_two_versions_with_one_name(world):
    """Both sites have pushed m@2. A repeated command must not go on to the other one."""
    old, new, home = parted(world, BRIEF)
    place, state = names_only(old), old.state
    orphan = home.store(old, "m@2")
    fail_over(old, new)
    await_orphaned(home)
    before = set(home.names)
    new.publish("m@2")
    await_standby(new, old)
    stored(old)
    old("bucket", "check")
    namesake = set(home.names) - before
    old.nodes[0].kill()
    other = take_over_alone(attached(restored(world, place, state), home), home)
    said = other("bucket", "purge", "m@2", "--yes", status=1).text
    content = re.search(r"which is an orphan, add --content (\w+)", said)[1]
    home.has_not_deleted(orphan | namesake)
    for status in (0, 3):
        other("bucket", "purge", "m@2", "--content", content, "--yes", status=status)
    same((orphan & set(home.names), namesake - set(home.names)), (set(), set()), "left and lost are")


def test_a_purge_spares_an_orphan_unless_it_is_named(world):
    """The site with the orphan is silent, and another cluster has taken its bucket over."""
    old, new, home = parted(world, BRIEF)
    objects = home.store(old, "undone@1")
    fail_over(old, new)
    await_orphaned(home)
    old.nodes[0].kill()
    other = heir_of(world, home)
    other("bucket", "purge", "--yes", says="made it an orphan")
    home.has_not_deleted(objects)
    other("bucket", "purge", "undone@1", "--yes")
    expect(not set(objects) & set(home.liar.objects), "the purge has left the orphan that it was told to remove")


def test_a_replay_names_an_erasure_that_it_does_not_repeat(world):
    """Its advice ends the warning."""
    old, new, _ = parted(world)
    old.delete("base@1")
    fail_over(old, new)
    old("site", "orphans", "replay", "--if-unchanged", status=3, says="holdfast model delete base@1 --now")
    new("model", "delete", "base@1", "--now")
    same(old.json("site", "orphans", "replay", "--if-unchanged")["modelsNotFreed"], [], "the replay names")
