"""A cluster leaves its bucket while files or objects are bad."""

from harness.checks import expect
from harness.homes import QUICK, drop_cache, status, within
from harness.waits import seldom

from .doubles import attached, new_repository, owner_of, restored


def damage_largest_file(site):
    file = max(site.nodes[0].directory.glob("chunks/??/*"), key=lambda each: each.stat().st_size)
    file.chmod(0o600)
    file.write_bytes(file.read_bytes()[:-8] + b"damaged!")


def reader_with_a_damaged_file(world):
    """No row says that the bucket has the chunks on this restored cluster's disk."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    place = new_repository(site, "main")
    site.back_up()
    site.kill_all()
    reader = attached(restored(world, place, site.state, settings=QUICK | {"cacheBytes": 1}), home)
    damage_largest_file(reader)
    return reader, home


def test_a_damaged_file_comes_back_from_the_bucket(world):
    reader, home = reader_with_a_damaged_file(world)
    reader("bucket", "leave")
    home.liar.change(dict.fromkeys(home.names))
    reader.holds(reader.state)


def test_the_leaving_waits_while_the_only_sound_copy_is_archived(world):
    reader, home = reader_with_a_damaged_file(world)
    home.liar.archived |= set(home.names)
    leaving = reader.begin("bucket", "leave")
    seldom("the node named its trouble", lambda: status(reader)["nodes"][0].get("trouble"))
    expect(status(reader)["isLeaving"], "the cluster is not leaving")
    home.liar.archived.clear()
    leaving.end()
    reader.holds(reader.state)


def test_a_leaving_that_has_waited_verifies_the_disk_again(world):
    site, home, objects = owner_of(world, "lost@1", settings=QUICK)
    drop_cache(site, site.nodes[0])
    home.store(site, "m@1", size=100_000)
    home.liar.hook = lambda request: "denied" if request.method == "GET" and request.name in objects else None
    leaving = site.begin("bucket", "leave")
    seldom("the node named its trouble", lambda: (now := status(site))["isLeaving"] and now["nodes"][0].get("trouble"))
    damage_largest_file(site)
    home.liar.hook = None
    leaving.end()
    site.holds(site.state)


def test_a_leaving_does_not_hide_that_the_prefix_is_gone(world):
    site, home, _ = owner_of(world, "m@1", settings=QUICK | {"cacheBytes": 1})
    within(site, 1)
    objects = dict(home.liar.objects)
    home.liar.change(dict.fromkeys(objects))
    leaving = site.begin("bucket", "leave")
    seldom("the leaving had a condition", lambda: status(site)["isLeaving"] and site.condition("bucket-unavailable"))
    site("status", status=2)
    home.liar.change(objects)
    leaving.end()
    site.holds(site.state)
