"""A clone changes only records, and a reader lists other versions than the bucket does."""

import pytest

from harness.checks import expect, same
from harness.homes import Home, drop_cache, status, stored
from harness.waits import eventually

from .doubles import cloned, fresh, owner_of, wake
from .heirs import records, records_say


def after_a_clone(world, *words):
    """A clone has run this command on m@1 and m@2, and the original has taken the bucket back."""
    site, home, *_ = owner_of(world, "m@1", "m@2")
    clone, before = wake(cloned(site)), set(records(home))
    clone("model", *words)
    eventually("the clone had written a record", lambda: set(records(home)) - before)
    clone.kill_all()
    eventually("the original only read", lambda: not status(site)["isOwn"])
    site("bucket", "take-over")
    stored(site)
    return site, home


def importer(world, home):
    site = fresh(world)
    site("bucket", "import", home.url, "--key", home.key)
    return site


@pytest.mark.parametrize("verb", ["retire", "delete"])
def test_a_take_over_undoes_what_a_clone_has_recorded(world, verb):
    site, home = after_a_clone(world, verb, "m@2")
    site.kill_all()
    same(importer(world, home).pull("m"), site.state.models["m@2"], "latest has")


def test_the_copy_of_a_clone_is_another_history(world):
    site, home = after_a_clone(world, "copy", "m@1", "m@9")
    site("bucket", "check", says="a clone has stored: m@9")
    home.store(site, "m@3")
    site.kill_all()
    fresh(world)("bucket", "import", home.url, "--key", home.key, status="failure", says="histories differ")


def test_a_readers_check_names_a_version_that_an_import_would_skip(world):
    site, home, _ = owner_of(world, "m@1")
    reader = importer(world, home)
    expect("m@1" not in reader("bucket", "check").text, "the check has warned too early")
    site("model", "delete", "m@1")
    records_say(home, "deleted")
    reader("bucket", "check", says="The record of m@1 says that it was deleted")


def test_an_import_does_not_leave_a_bucket_whose_objects_are_archived(world):
    site, home, names = owner_of(world, "m@1")
    other = fresh(world)
    far = Home(other, home.liar, "far")
    far.store(other, "n@1")
    reader = importer(world, home)
    drop_cache(reader, reader.nodes[0])
    home.liar.archived |= names
    reader("bucket", "check", status="failure")
    reader("bucket", "import", far.url, "--key", far.key, status="failure", says="Import into another cluster")
    home.liar.archived.clear()
    same(reader.pull("m@1"), site.state.models["m@1"], "the version has")
