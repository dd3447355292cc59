"""A restored cluster leaves a bucket. No row says that the bucket has the chunks on its disk."""

from harness.checks import expect
from harness.homes import QUICK, status
from harness.waits import seldom

from .doubles import attached, new_repository, owner_of, restored


def reader_with_a_damaged_file(world):
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    place = new_repository(site, "main")
    site.back_up()
    site.kill_all()
    reader = attached(restored(world, place, site.state, settings=QUICK | {"cacheBytes": 1}), home)
    file = max(reader.nodes[0].directory.glob("chunks/??/*"), key=lambda each: each.stat().st_size)
    file.chmod(0o600)
    file.write_bytes(file.read_bytes()[:-8] + b"damaged!")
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
