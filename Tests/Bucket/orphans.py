"""What a forced promotion leaves in the bucket of the old primary."""

from conditions import condition
from doubles import fresh, wake
from homes import BRIEF, QUICK, Home, runs_out
from sites import follow
from weights import await_standby
from world import eventually, expect, same, test


def parted(world, settings=QUICK):
    """A primary with a bucket and the version base@1, whose standby is down."""
    old, new = world.site(settings=settings), world.site(settings=QUICK)
    home = Home(old)
    follow(new, old)
    home.store(old, "base@1")
    await_standby(old, new)
    new.token = old.token
    new.nodes[0].kill()
    return old, new, home


def fail_over(old, new):
    old.nodes[0].kill()
    wake(new)("site", "promote", "--force", "--accept-loss", "unknown")
    condition(wake(old), "site-fenced")
    old("site", "rejoin", "--timeout", 60)


@test
def an_import_skips_a_dropped_orphan(world):
    """The drop fails while the bucket takes no record, and while the record is damaged."""
    old, new, home = parted(world)
    home.store(old, "undone@1")
    home.liar.hook = lambda request: "denied" if request.method == "PUT" and "versions/" in request.name else None
    fail_over(old, new)
    old("site", "orphans", "drop", "--through", 10**15, status="failure", says="denies access")
    records = {name: data for name, data in list(home.liar.objects.items()) if "versions/" in name}
    home.liar.change(dict.fromkeys(records, b"damaged"))
    runs_out(old, "site", "orphans", "drop", "--through", 10**15, status="failure", says="record of an orphan")
    home.liar.change(records)
    home.liar.hook = None
    old("site", "orphans", "drop", "--through", 10**15)
    old.nodes[0].kill()
    other = fresh(world)
    other("bucket", "import", home.url, "--key", home.key)
    same(list(other.versions()), ["base@1"], "the versions are")


@test
def a_purge_spares_an_orphan_unless_it_is_named(world):
    """The site with the orphan is silent, and another cluster has taken its bucket over."""
    old, new, home = parted(world, BRIEF)
    objects = home.store(old, "undone@1")
    fail_over(old, new)
    eventually("the record said so", lambda: any(name.endswith("orphaned") for name in list(home.liar.objects)))
    old.nodes[0].kill()
    other = fresh(world, BRIEF)
    other("bucket", "import", home.url, "--key", home.key)
    other("bucket", "take-over")
    eventually("the old site's hold had ended", lambda: sum("holds/" in name for name in list(home.liar.objects)) == 1)
    other("bucket", "purge", "--yes", says="made it an orphan")
    home.has_not_deleted(objects)
    other("bucket", "purge", "undone@1", "--yes")
    expect(not set(objects) & set(home.liar.objects), "the purge has left the orphan that it was told to remove")


@test
def a_replay_names_an_erasure_that_it_does_not_repeat(world):
    """Its advice ends the warning."""
    old, new, _ = parted(world)
    old.delete("base@1")
    fail_over(old, new)
    old("site", "orphans", "replay", "--if-unchanged", says="holdfast model delete base@1 --now")
    new("model", "delete", "base@1", "--now")
    same(old.json("site", "orphans", "replay", "--if-unchanged")["modelsNotFreed"], [], "the replay names")
