"""Backups of evicted models, and clusters that are copies of the bucket's owner."""

import shutil

from harness.checks import expect, same
from harness.conditions import condition, no_condition
from harness.copies import UNNEEDED, copy_of, move_to_new_disk, start
from harness.homes import MEGABYTE, QUICK, Home, cached, drop_cache, status, stored, within
from harness.node import Node
from harness.ports import free_ports
from harness.sites import Site
from harness.waits import eventually

LIMIT = 3 * MEGABYTE
SMALL = QUICK | {"cacheBytes": LIMIT}


def with_small_cache(site):
    site.options = {"environment": {"HOLDFAST_CACHE_BYTES": str(LIMIT), "HOLDFAST_BUCKET_DELAY_MILLISECONDS": "200",
                                    "HOLDFAST_SCRUB_MILLISECONDS": "1000"}}
    site.nodes[0].kill()
    site.start(site.nodes[0])
    site("cluster", "status", "--wait", "ready")
    return site


def leaves_the_bucket_alone(copy, home, original, has_key=True):
    """The copy deletes and pushes. The original stands still, so every change would be the copy's."""
    original.nodes[0].kill()
    since = len(home.liar.requests)
    condition(copy, "bucket-read-only")
    before = status(copy)["objects"]
    copy.delete("doomed@1")
    copy.publish("own@1", files=4, size=MEGABYTE)
    copy("bucket", "check", status=0 if has_key else 2, says="only reads" if has_key else "lacks the key")
    eventually("the copy had forgotten the version", lambda: before == 0 or status(copy)["objects"] < before)
    copy.holds(copy.state)
    same(home.changes(since), [], "the copy's changes are")
    original.start(original.nodes[0])
    original.holds(original.state)
    expect(status(original)["isOwn"], "the original has lost its bucket")


def takes_over(copy, home, original, *options):
    copy("bucket", "take-over", *options, says="owns")
    condition(original, "bucket-read-only")
    original.nodes[0].kill()
    no_condition(copy, "bucket-read-only")
    stored(copy)
    within(copy, LIMIT)
    copy("bucket", "check", "--all")
    drop_cache(copy, copy.nodes[0])
    copy.holds(copy.state)


def original_with_models(world):
    site = world.site(settings=SMALL)
    home = Home(site)
    site.publish("doomed@1", files=2, size=MEGABYTE)
    site.publish("m@1", files=5, size=MEGABYTE)
    stored(site)
    within(site, LIMIT)
    return site, home


def test_a_restored_cluster_needs_no_bucket_and_takes_it_over_only_when_told(world):
    """The backup reads evicted models past the cache. A restored version outlives its deleted objects."""
    site, home = original_with_models(world)
    site.publish("mistake@1", files=2, size=MEGABYTE)
    count, place = stored(site)["objects"], world.folder()
    site.adopt(place)
    since, files = len(home.liar.requests), set(site.nodes[0].directory.glob("chunks/??/*"))
    site.back_up()
    site("backup", "verify", "--level", "drill")
    same(set(site.nodes[0].directory.glob("chunks/??/*")), files, "the cache is")
    expect(not [each for each in home.changes(since) if "chunks/" in each.name], "a drill has changed the bucket")
    saved = site.state
    site.delete("mistake@1")
    site.erase()
    eventually("the objects were deleted", lambda: len(home.names) < count)
    copy = with_small_cache(Site.restore(world, place))
    copy.written = saved
    leaves_the_bucket_alone(copy, home, site, has_key=False)
    expect(cached(copy.nodes[0]) > 3 * LIMIT, "the copy has dropped chunks")
    copy("bucket", "take-over", status="failure", says="--key FILE")
    copy("bucket", "take-over", "--key", world.seed.key, status="failure", says="This key does not open")
    takes_over(copy, home, site, "--key", home.key)


def test_a_backup_without_models_comes_back_with_the_bucket_and_its_key(world):
    """All disks are lost. The restored cluster reads the bucket as soon as it has the key."""
    site, home = original_with_models(world)
    place = world.folder()
    site.adopt(place)
    site.back_up("--exclude", "*")
    copy = with_small_cache(Site.restore(world, place))
    copy.written = site.state
    copy("model", "pull", "m@1", world.path("pulled"), status="failure", says="--key FILE")
    copy("bucket", "set", home.url, "--key", home.key)
    leaves_the_bucket_alone(copy, home, site)
    takes_over(copy, home, site)


def test_what_was_stored_after_the_backup_is_found_in_the_bucket(world):
    """The backup has no rows for a version that was waiting, and old rows for one whose chunks were stored anew. A
    take-over deletes nothing, also not the version that the backup does not know."""
    site, place = world.site(), world.folder()
    files = site.publish("twice@1")
    home = Home(site)
    stored(site)
    site.publish("waiting@1", files=4, size=MEGABYTE)
    site.adopt(place)
    site.back_up("--exclude", "*")
    saved = site.state
    site.delete("twice@1")
    site.erase()
    eventually("the objects were deleted", lambda: not home.names)
    site.publish("again@1", content=files)
    # This ends the wait of new versions.
    site("bucket", "set", home.url)
    stored(site)
    site.publish("unknown@1")
    site("bucket", "set", home.url)
    stored(site)
    site.nodes[0].kill()
    world("backup", "restore", "--data", world.path("advised"), *place.options, says="holdfast bucket set")
    reader = Site.restore(world, place)
    since = len(home.liar.requests)
    reader("bucket", "set", home.url, "--key", home.key)
    expect(reader.pull("waiting@1") == saved.models["waiting@1"], "the reader has other bytes")
    same(home.changes(since), [], "the reader's changes are")
    heir = Site.restore(world, place)
    names = home.names
    heir("bucket", "take-over", "--key", home.key)
    heir("bucket", "check", "--all")
    home.has_not_deleted(names)
    no_condition(heir, "version-lost")
    heir.holds(saved)


def test_what_a_damaged_backup_lacks_stays_in_the_bucket(world):
    """The check after the take-over leaves its object alone."""
    site, home = original_with_models(world)
    site.publish("small@1", files=2, size=50_000)
    stored(site)
    place = world.folder()
    site.adopt(place)
    site.back_up()
    place.write(place.holding(site.state.models["small@1"]["0.bin"])[0], None)
    copy = with_small_cache(Site.restore(world, place, "--allow-missing"))
    copy.written = site.state
    takes_over(copy, home, site, "--key", home.key)


def test_a_recovered_cluster_only_reads_until_it_takes_over(world):
    """The recovery counts evicted models as whole."""
    site, home = original_with_models(world)
    node = copy_of(site)
    said = world("cluster", "recover", "--from-survivors", "--data", node.directory, "--listen", node.endpoint,
                 "--yes").text
    expect("m@1" not in said, said)
    copy = with_small_cache(start(world, node, site))
    leaves_the_bucket_alone(copy, home, site)
    takes_over(copy, home, site)


def test_a_copied_directory_only_reads_and_a_moved_member_goes_on(world):
    """Nobody has told the copy that it is one."""
    site, home = original_with_models(world)
    leaves_the_bucket_alone(start(world, copy_of(site), site), home, site)
    three = world.site(3, settings=QUICK)
    Home(three, home.liar, "three")
    moved = next(node for node in three.nodes if node is not three.leader())
    move_to_new_disk(three, moved)
    three("cluster", "status", "--wait", "complete")
    three("cluster", "transfer-leader", moved.number)
    three.publish("m@1")
    expect(stored(three)["isOwn"], "one moved member has cost the cluster its bucket")


def test_an_old_image_of_the_disk_deletes_nothing_of_the_original(world):
    """Its files look like the original's, but the bucket shows more progress than it knows."""
    site, home = original_with_models(world)
    node, image = site.nodes[0], Node(1, *free_ports(), world.path("image"))
    node.kill()
    shutil.copytree(node.directory, image.directory, ignore=UNNEEDED)
    (image.directory / "bucket-origin").unlink()
    site.start(node)
    saved = site.state
    site.publish("later@1")
    stored(site)
    site.erase()
    copy = start(world, image, site)
    copy.written = saved
    leaves_the_bucket_alone(copy, home, site)
