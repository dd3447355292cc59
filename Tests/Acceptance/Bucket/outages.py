"""A bucket that is down, lies, or has lost something."""

from harness.checks import expect, same
from harness.conditions import condition, no_condition
from harness.folders import files_in
from harness.homes import BRIEF, MEGABYTE, QUICK, Home, drop_cache, status, stored, within
from harness.pairs import await_standby, follow
from harness.waits import eventually, seldom
from harness.weights import Weights


def test_an_outage_stops_only_reads_of_evicted_models(world):
    """Keys, aliases, cached models and pushes work. Nothing counts as lost, and everything goes on afterwards."""
    limit = 4 * MEGABYTE
    site = world.site(3, settings=QUICK | {"cacheBytes": limit})
    home = Home(site)
    hot = site.publish("hot@1", files=1, size=MEGABYTE)
    site("model", "alias", "set", "hot", "prod", "1")
    site.publish("cold@1", files=8, size=MEGABYTE)
    stored(site)
    within(site, limit)
    for number, (fault, cause) in enumerate((("hang-up", "127.0.0.1"), ("denied", "denies access"))):
        home.liar.hook = lambda request, fault=fault: fault
        # The deadline is far longer than the test waits for a command.
        failed = site("model", "pull", "cold@1", world.path("pulled"), "--timeout", 600, status="failure", says=cause)
        expect("only in the bucket" in failed.text, failed.text)
        site.write(f"key{number}")
        site("model", "alias", "set", "cold", f"next{number}", "1")
        site("model", "alias", "delete", "cold", f"next{number}")
        new = site.publish(f"new@{number}", files=5, size=MEGABYTE)
        expect(site.pull("hot@prod") == hot and site.pull(f"new@{number}") == new, "a cached model has other bytes")
        condition(site, "bucket-unavailable", says=cause)
        same((status(site)["badObjects"], site.condition("version-lost")), (0, None), "the losses are")
        eventually("every node was complete", lambda: all(node["complete"] for node in site.status()["nodes"]))
        home.liar.hook = None
        site("cluster", "status", "--wait", "complete")
        stored(site)
        within(site, limit)
    no_condition(site, "bucket-unavailable")
    site.holds(site.state)


def test_a_bucket_that_hangs_or_seems_empty_loses_nothing(world):
    """Neither is taken for missing objects."""
    site = world.site(settings=QUICK)
    home = Home(site)
    site.publish("m@1")
    stored(site)
    drop_cache(site, site.nodes[0])
    home.liar.hook = lambda request: "silence"
    site("model", "pull", "m@1", world.path("pulled"), "--timeout", 600, status="failure", says="only in the bucket")
    objects, home.liar.objects, home.liar.hook = home.liar.objects, {}, None
    condition(site, "bucket-unavailable", says="owners/ is missing")
    site("model", "pull", "m@1", world.path("pulled"), status="failure", says="owners/ is missing")
    site("bucket", "check", status="failure", says="owners/ is missing")
    home.liar.objects = objects
    no_condition(site, "bucket-unavailable")
    same(status(site)["badObjects"], 0, "the number of bad objects is")
    site.holds(site.state)


def test_a_cold_read_makes_the_other_nodes_try_the_bucket(world):
    """Otherwise a client would wait for a silent bucket at each node in turn."""
    site = world.site(3)
    site.publish("m@1")
    home = Home(site)
    stored(site)

    def empty_caches():
        for node in site.nodes:
            for file in node.directory.glob("chunks/??/*"):
                file.unlink()

    # After this, each node has seen the bucket work, and has no reason of its own to try it.
    for node in site.nodes:
        empty_caches()
        site.pull("m@1", "--endpoint", node.endpoint)
    empty_caches()
    since = len(home.liar.requests)
    home.liar.hook = lambda request: "silence"
    site("model", "pull", "m@1", world.path("pulled"), "--timeout", 600, status="failure", says="only in the bucket")
    methods = [request.method for request in home.liar.requests[since:]
               if "chunks/" in request.name and not request.range]
    expect(methods.count("GET") <= 2, f"more than one node has waited for the object: {methods}")


def test_a_push_that_shares_evicted_chunks_works_in_an_outage(world):
    """The leader must read the shared header. No node knows of the outage when the push begins."""
    site, weights = world.site(3, settings=QUICK), Weights(world, 1)
    home = Home(site)
    site("model", "push", "base@1", weights.save())
    stored(site)
    for node in site.nodes:
        drop_cache(site, node)
    home.liar.hook = lambda request: "denied"
    tuned = weights.step().save()
    site("model", "push", "tuned@1", tuned)
    expect(site.pull("tuned@1") == files_in(tuned), "the fine-tune has other bytes")


def test_an_emptied_bucket_is_filled_again_from_the_caches(world):
    """After `bucket set`, no cache drops a chunk because of an object that is gone."""
    site = world.site(settings=QUICK)
    home = Home(site)
    site.publish("m@1", files=6, size=MEGABYTE)
    count, node = stored(site)["objects"], site.nodes[0]
    node.kill()
    home.liar.objects.clear()
    node.start(site.program, arguments=["--cache-bytes", "2MB"])
    condition(site, "bucket-unavailable", says="holdfast bucket set")
    site("bucket", "set", home.url)
    within(site, 2 * MEGABYTE)
    eventually("the bucket had everything again", lambda: len(home.names) >= count)
    site.holds(site.state)


def test_an_object_that_cannot_be_deleted_voids_no_upload(world):
    """The deletion fails again and again. Each chunk is put once, and the object goes when the server allows it."""
    site = world.site(settings=QUICK | {"scrubMilliseconds": 500, "bucketGraceMilliseconds": "2s"})
    home = Home(site)
    locked = home.store(site, "locked@1")
    home.liar.hook = lambda request: "denied" if locked & set(request.names) else None
    site.delete("locked@1")
    for number in (1, 2):
        eventually("the deletion had failed", lambda number=number: sum(
            bool(locked & set(each.names)) for each in home.changes()) > number)
        home.store(site, f"m@{number}")
    same(sum(each.method == "PUT" and "chunks/" in each.name for each in home.changes()), 3 * len(locked),
         "the number of puts is")
    home.liar.hook = None
    home.loses(locked)


def test_a_put_counts_only_if_it_is_read_back(world):
    """A store that loses, cuts or changes what it has confirmed gets each chunk again, under another name."""
    site = world.site(settings=BRIEF | {"cacheBytes": MEGABYTE})
    home = Home(site)
    faults = iter(["lose", "cut", "flip", "store-then-hang-up"])
    home.liar.hook = lambda request: (
        next(faults, None) if request.method == "PUT" and "chunks/" in request.name else None)
    site.publish("m@1", files=4, size=MEGABYTE)
    stored(site)
    names = [each.name for each in home.changes() if each.method == "PUT" and "chunks/" in each.name]
    same(len(set(names)), len(names), "the number of different names is")
    drop_cache(site, site.nodes[0])
    site.holds(site.state)
    eventually("the abandoned puts were deleted", lambda: len(home.names) == status(site)["objects"])
    site("bucket", "check", "--all")


def test_bad_objects_are_found_and_mended_from_a_disk(world):
    """One is missing, one is cut, one has a wrong bit, and one is archived. The regular check finds all of them."""
    site = world.site(3, settings=BRIEF | {"scrubMilliseconds": 1500, "bucketScrubBytesPerSecond": 1 << 30})
    home = Home(site)
    site.publish("m@1", files=4)
    count = stored(site)["objects"]
    missing, cut, flipped, archived = bad = home.largest(4)
    data = home.liar.objects[flipped]
    home.liar.archived.add(archived)
    home.liar.change({missing: None, cut: home.liar.objects[cut][:-1], flipped: data[:-1] + bytes([data[-1] ^ 1])})
    seldom("the objects were replaced", lambda: not set(bad) & set(home.names) and len(home.names) == count)
    for node in site.nodes:
        drop_cache(site, node)
    site.holds(site.state)


def test_an_object_without_a_copy_is_named_and_never_deleted(world):
    """It comes back after a thaw, after a false 404, and with a push of the same files."""
    site = world.site(settings=BRIEF)
    home = Home(site)
    files = site.publish("m@1", files=3)
    stored(site)
    drop_cache(site, site.nodes[0])
    archived, hidden, damaged = bad = home.largest(3)
    home.liar.archived.add(archived)
    home.liar.hook = lambda request: (404, "NoSuchKey") if request.method == "GET" and request.name == hidden else None
    home.liar.change({damaged: home.liar.objects[damaged][::-1]})
    site("model", "pull", "m@1", world.path("pulled"), status="failure", says="Some bytes of m@1 are missing")
    same(site.json("bucket", "check", "--all", status=1)["badObjects"], 3, "the number of bad objects is")
    condition(site, "bucket-damaged", says="3")
    condition(site, "version-lost", says="m@1")
    site("bucket", "check", status=1, says="FAILED")
    home.has_not_deleted(bad)
    home.liar.thawed.add(archived)
    home.liar.hook = None
    eventually("two objects were mended", lambda: status(site)["badObjects"] == 1)
    site.publish("m@1", content=files)
    eventually("all objects were mended", lambda: status(site)["badObjects"] == 0)
    drop_cache(site, site.nodes[0])
    site.holds(site.state)


def test_two_sites_with_small_caches_mend_each_other_and_fail_over(world):
    """Each has its own bucket. The standby is filled with evicted models, passes its drill, and takes over."""
    settings = QUICK | {"cacheBytes": 3 * MEGABYTE}
    primary, standby = world.site(settings=settings), world.site(settings=settings)
    first = Home(primary)
    primary.publish("m@1", files=7, size=MEGABYTE)
    stored(primary)
    second = Home(standby, first.liar, "second")
    follow(standby, primary)
    standby.token = primary.token
    primary.publish("m@2", files=7, size=MEGABYTE)
    await_standby(primary, standby)
    standby("site", "verify", "--all")
    same(stored(standby)["objects"], stored(primary)["objects"], "the number of objects is")
    within(standby, 3 * MEGABYTE)
    since = len(first.liar.requests)
    standby("site", "drill")
    expect(not [each for each in second.changes(since) if "chunks/" in each.name], "a drill has changed the bucket")

    drop_cache(primary, primary.nodes[0])
    first.liar.hook = lambda request: "denied" if request.method == "PUT" and "chunks/" in request.name else None
    first.liar.change(dict.fromkeys(first.largest(2)))
    primary("bucket", "check", status=1)
    first.liar.hook = None
    seldom("the other site had mended them", lambda: status(primary)["badObjects"] == 0)
    primary.holds(primary.state)
    primary.nodes[0].kill()
    standby("site", "promote", "--force", "--accept-loss", "unknown")
    standby.written = primary.written
    standby.publish("m@3", files=5, size=MEGABYTE)
    standby.holds(standby.state)
    within(standby, 3 * MEGABYTE)


def test_a_regular_listing_that_fails_raises_a_condition(world):
    site = world.site(settings=QUICK | {"scrubMilliseconds": 500, "bucketScrubPercent": 0})
    home = Home(site)
    home.store(site, "m@1")
    home.liar.hook = lambda request: "denied" if "chunks/" in request.prefix else None
    eventually("the status named the listing", lambda: "cannot list" in str(site.condition("bucket-unavailable")))
    home.liar.hook = None
    eventually("the condition had ended", lambda: not site.condition("bucket-unavailable"))


def test_the_wait_for_complete_nodes_fails_if_one_needs_a_bucket_that_is_down(world):
    site = world.site(3, settings=QUICK | {"cacheBytes": MEGABYTE})
    home = Home(site)
    home.store(site, "m@1")
    site("cluster", "status", "--wait", "complete")
    drop_cache(site, site.nodes[1])
    home.liar.hook = lambda request: "denied"
    eventually("the status named the outage", lambda: site.condition("bucket-unavailable"))
    site("cluster", "status", "--wait", "complete", "--timeout", 3, status="failure")
