"""A cluster that cannot write the records, or does not decide the deletions."""

from harness.checks import expect, same
from harness.homes import QUICK, Home, stored
from harness.pairs import await_standby, follow, pause_link
from harness.waits import eventually

from .doubles import attached, fresh, holding, names_only, new_repository, owner_of, restored, wake
from .whereabouts import places


def test_a_check_at_a_reader_reads_the_records(world):
    """An import needs them."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    site.nodes[0].kill()
    reader = fresh(world, QUICK)
    reader("bucket", "import", home.url, "--key", home.key)
    eventually("the bucket counted", lambda: places(reader, "m@1")["bucket"][0] == "whole")
    reader("bucket", "check", says="Nothing is wrong")
    records = [name for name in list(home.liar.objects) if "versions/" in name]
    home.liar.change(dict.fromkeys(records, b"damaged"))
    reader("bucket", "check", status=1, says="The record of m@1 is damaged")
    home.liar.change(dict.fromkeys(records))
    reader("bucket", "check", says="The record of m@1 is missing")


def test_a_check_at_a_standby_that_lacks_a_deletion_warns(world):
    """Only the standby has a bucket."""
    primary, standby = world.site(), world.site(settings=QUICK)
    home = Home(standby)
    follow(standby, primary)
    primary.publish("m@1")
    await_standby(primary, standby)
    stored(standby)
    pause_link(standby)
    primary.delete("m@1")
    standby.erase(status=1, says="NOT erased here. This site is behind")
    standby("site", "resume")
    eventually("it was erased", lambda: "m@1 is erased" in standby.erase(status=None).text)
    same(home.names, [], "the objects are")
    primary.nodes[0].kill()
    standby.erase(status=1, says="NOT erased here. The primary cannot be asked")


def test_a_reader_with_everything_on_its_disk_finds_lost_objects(world):
    """A full restore has dropped the rows."""
    former, home, names = owner_of(world, "m@1", settings=QUICK)
    place = new_repository(former, "main")
    former.back_up()
    former.nodes[0].kill()
    reader = attached(restored(world, place, former.state), home)
    names_only(reader, "second")
    checks = (["bucket", "check", "--all"], ["backup", "verify", "--level", "drill", "--repository", "second"])
    for words in checks:
        reader(*words)
    home.liar.change(dict.fromkeys(names))
    for words in checks:
        reader(*words, status="failure", says="m@1")


def test_stray_objects_among_the_records_do_not_make_the_key_wrong(world):
    """They are the smallest, so the key is tried on them first."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    home.liar.change({f"home/versions/x{number}": b"stray" for number in range(20)})
    reader = fresh(world, QUICK)
    reader("bucket", "import", home.url, "--key", home.key)
    reader.holds(site.state)


def test_a_move_keeps_what_another_cluster_holds(world):
    """The steps are those of the guide, which does not copy the holds. The file of the key ends with a newline."""
    site, home, *_ = owner_of(world, "m@1", "n@1", settings=QUICK)
    reader = holding(attached(restored(world, names_only(site), site.state, settings=QUICK), home), home)
    site.delete("m@1")
    site.erase(status=1, says="m@1 is NOT erased")
    with home.liar.lock:
        home.liar.change({name.replace("home/", "new/", 1): data
                          for name, data in home.liar.objects.items() if "holds/" not in name})
    site("bucket", "set", home.liar.url("new"), "--key", home.key, says="Another cluster may still use the old place")
    site.erase(status=1, says="m@1 is NOT erased")
    reader("bucket", "set", home.liar.url("new"))
    reader.holds(reader.state)


def test_a_move_replaces_a_stale_copy_of_a_hold(world):
    """The operator has copied the holds too. Then the reader imports another version."""
    site, home, *_ = owner_of(world, "m@1", "n@1", settings=QUICK)
    reader = fresh(world)
    reader("bucket", "import", home.url, "n@1", "--key", home.key)
    for _ in range(3):
        holding(reader, home)
    with home.liar.lock:
        home.liar.change({name.replace("home/", "new/", 1): data for name, data in home.liar.objects.items()})
    reader("bucket", "import", home.url, "m@1", "--key", home.key)
    holding(reader, home)
    moved = site("bucket", "set", home.liar.url("new")).text
    site.delete("m@1")
    said = site.erase(status=1).text
    followed = reader("bucket", "set", home.liar.url("new"), status=None).text
    expect("m@1 is NOT erased" in said and "Another cluster" in moved, (moved, said, followed))


def test_a_move_by_an_heir_keeps_what_another_cluster_holds(world):
    """The heir gets the new address before its take-over."""
    site, home, *_ = owner_of(world, "m@1", "n@1", settings=QUICK)
    place = names_only(site)
    site.nodes[0].kill()
    heir, reader = (attached(restored(world, place, site.state, settings=QUICK), home) for _ in range(2))
    with home.liar.lock:
        home.liar.change({name.replace("home/", "new/", 1): data
                          for name, data in home.liar.objects.items() if "holds/" not in name})
    moved = heir("bucket", "set", home.liar.url("new")).text
    moved += heir("bucket", "take-over").text
    heir.delete("m@1")
    said = heir.erase(status=1).text
    followed = reader("bucket", "set", home.liar.url("new"), status=None).text
    expect("m@1 is NOT erased" in said, (moved, said, followed))


def test_an_owner_that_has_lost_its_key_carries_the_holds_that_it_has_seen(world):
    """It gets the key and the new address with one command. The new place lies within the old one."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    fresh(world, QUICK)("bucket", "import", home.url, "--key", home.key)
    moves_without_its_key(site, home)


def test_a_reader_that_has_lost_its_key_carries_the_holds_that_it_has_seen(world):
    """It takes the new place over while the owner runs."""
    (_, home, _), reader = owner_of(world, "m@1", settings=QUICK), fresh(world, QUICK)
    reader("bucket", "import", home.url, "--key", home.key)
    moves_without_its_key(reader, home)


def moves_without_its_key(site, home):
    eventually("it saw the other hold", lambda: site.json("bucket", "status")["bucket"].get("holds"))
    site.nodes[0].kill()
    (site.nodes[0].directory / "backup-secrets").unlink()
    wake(site)
    with home.liar.lock:
        home.liar.change({name.replace("home/", "home/new/", 1): data
                          for name, data in home.liar.objects.items() if "holds/" not in name})
    moved = site("bucket", "set", home.liar.url("home/new"), "--key", home.key, says="holds cannot be read").text
    expect("Do NOT empty the old place" in " ".join(moved.split()), moved)
    site("bucket", "take-over")
    site("model", "delete", "m@1", "--now")
    site.erase(status=1, says="m@1 is NOT erased")
