"""A rejoin undoes a change of a version. The record must not keep that change."""

from harness.checks import same
from harness.homes import stored
from harness.pairs import await_standby

from .doubles import cloned_with_claims, fresh, owner_of
from .heirs import records_say
from .late_records import abandon_put, imported
from .orphans import fail_over, part
from .replays import replay


def parted_with(world, *versions):
    old, home, *_ = owner_of(world, *versions)
    new = fresh(world)
    part(old, new)
    return old, new, home


def rejoin_and_end(old, new):
    fail_over(old, new)
    await_standby(new, old)
    old("bucket", "check")
    old.kill_all()
    new.kill_all()


def test_an_import_brings_no_undone_retirement(world):
    old, new, home = parted_with(world, "m@1", "m@2")
    old("model", "retire", "m@2")
    old("bucket", "check")
    rejoin_and_end(old, new)
    heir = fresh(world)
    heir("bucket", "import", home.url, "--key", home.key)
    same(heir.pull("m"), old.state.models["m@2"], "latest has")


def test_the_late_put_of_an_undone_deletion_changes_nothing(world):
    old, new, home = parted_with(world, "m@1")
    arrive = abandon_put(old, home, "delete", ".deleted")
    rejoin_and_end(old, new)
    arrive()
    records_say(home, "deleted", "listed")
    same(imported(world, old, home), ["m@1"], "the import has brought")


def test_an_old_disk_does_not_record_an_undone_deletion_again(world):
    old, new, home = parted_with(world, "m@1")
    old("model", "delete", "m@1")
    records_say(home, "deleted")
    start_image = cloned_with_claims(old, home)
    rejoin_and_end(old, new)
    image = start_image()
    image("bucket", "check", says="An import would bring m@1 back")
    same(imported(world, image, home), ["m@1"], "the import has brought")


def test_the_late_put_of_an_orphans_first_record_does_not_hide_its_replay(world):
    old, new, home = parted_with(world)
    home.liar.hook = lambda each: "denied" if each.method == "PUT" and "versions/" in each.name else None
    old.publish("m@1")
    fail_over(old, new)
    await_standby(new, old)
    arrive = abandon_put(old, home, None, ".orphaned")
    replay(old)
    await_standby(new, old)
    stored(old)
    old.kill_all()
    arrive()
    records_say(home, "listed", "orphaned")
    same(imported(world, old, home), ["m@1"], "the import has brought")
