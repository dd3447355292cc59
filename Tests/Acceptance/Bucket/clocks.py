"""What a leap of the leader's clock does to backups and imports, which may have the last copy of a model."""

import struct

from harness.checks import expect, same
from harness.homes import QUICK, Home
from harness.times import moment, now
from harness.waits import eventually

from .doubles import attached, fresh, restored, wake


def with_clock(world):
    """A cluster with a repository, and a function that sets its clock ahead by some seconds."""
    site, place, clock = fresh(world, QUICK), world.folder(), world.work / "clock"
    clock.write_bytes(bytes(16))
    site.options["environment"]["HOLDFAST_INTERPOSER"] = str(world.work)
    site.nodes[0].kill()
    wake(site).adopt(place, "--archive-every", "1s")
    site.archived(place)

    def leap(seconds):
        with clock.open("r+b") as file:
            file.write(struct.pack("<q", seconds * 10**9))
    return site, place, leap


def archived(world, place, revision):
    return eventually("the archive had the write", lambda: any(
        each["throughRevision"] >= revision for each in world.catalog(place)["ranges"]))


def test_a_leap_of_the_clock_removes_no_backup(world):
    """Two backups of that day follow, so only the kept moments keep the first ones. The node also starts with it."""
    site, place, leap = with_clock(world)
    site.publish("m@1")
    site.back_up()
    site.delete("m@1")
    site.back_up()
    before = set(world.listed(place))
    leap(20 * 86_400)
    for _ in range(3):
        site.back_up()
        site.back_up()
        site.nodes[0].kill()
        wake(site)
    leap(0)
    expect(before <= set(world.listed(place)), "backups of the last minute are gone")


def test_a_restore_asks_for_a_revision_if_a_wrong_clock_makes_its_moment_ambiguous(world):
    """One write is dated an hour ahead, and the next one is right."""
    site, place, leap = with_clock(world)
    site.write("before")
    leap(3_600)
    site.write("ahead")
    leap(0)
    revision = site.write("after")
    archived(world, place, revision)
    wanted = now()
    eventually("the archive had the moment", lambda: site.write("later") and any(
        each["keysUntilMilliseconds"] > wanted for each in world.catalog(place)["ranges"]))
    directory = world.path("restored")
    words = ("backup", "restore", "--data", directory, *place.options)
    world(*words, "--at", moment(wanted), status="failure", says=f"--revision {revision - 2} or --revision")
    world(*words, "--revision", revision)
    same(sorted(world.keys("--local", directory)), ["after", "ahead", "before"], "the keys are")


def test_an_import_keeps_the_order_of_versions_with_wrong_times(world):
    """One is dated ten minutes ahead, and must not count as the newest. An heir has rewritten an older record."""
    site, place, leap = with_clock(world)
    home = Home(site)
    home.store(site, "m@old")
    site.back_up("--exclude", "*")
    heir = restored(world, place, site.state, settings=QUICK)
    leap(600)
    site.publish("m@a")
    leap(0)
    for version in ("m@b", "m@c"):
        home.store(site, version)
    site.nodes[0].kill()
    attached(heir, home)("bucket", "take-over")
    heir("bucket", "check")
    same(heir.json("bucket", "import", home.url, "--key", home.key)["imported"], ["m@a", "m@b", "m@c"], "it has got")
