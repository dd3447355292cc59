"""A row is a hint: the bucket is asked before a copy is given up. And a slow bucket only makes work slower."""

import concurrent.futures
import functools
import itertools
import threading

import pytest

from harness.checks import expect, same
from harness.doors import node_door
from harness.folders import files_in
from harness.homes import MEGABYTE, QUICK, Home, cached, drop_cache, stored, within
from harness.waits import eventually

from .last_copies import flip

BROKEN = b"HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\ncut"


def spoil(home):
    """Of the four largest objects, one goes, one gets a wrong bit, one breaks off, and one gets the status 500."""
    missing, flipped, broken, failing = home.largest(4)
    data = home.liar.objects[flipped]
    home.liar.change({missing: None, flipped: data[:500] + bytes([data[500] ^ 1]) + data[501:]})
    faults = {broken: BROKEN, failing: "internal"}
    home.liar.hook = lambda request: faults.get(request.name) if request.method == "GET" else None


def cold(world, members=1, **settings):
    """A site whose version m@1 is only in the bucket."""
    site = world.site(members, settings=QUICK | settings)
    home = Home(site)
    files = site.publish("m@1", files=6, size=MEGABYTE // 2)
    stored(site)
    for node in site.nodes:
        drop_cache(site, node)
    return site, home, files


def test_no_chunk_leaves_for_a_bad_object(world):
    """Nobody has read the objects since they went bad. The chunks are stored again, and then evictions go on."""
    site = world.site(settings=QUICK | {"cacheBytes": 3 * MEGABYTE})
    home = Home(site)
    site.publish("hot@1", files=4, size=MEGABYTE // 2)
    stored(site)
    spoil(home)
    site.publish("filler@1", files=3, size=MEGABYTE)
    within(site, 3 * MEGABYTE)
    stored(site)
    drop_cache(site, site.nodes[0])
    site.holds(site.state)


def test_an_eviction_verifies_an_object_that_was_just_fetched(world):
    site, home, _ = cold(world, cacheBytes=4 * MEGABYTE)
    eventually("the cache had the version", lambda: site.pull("m@1") and cached(site.nodes[0]) >= 3 * MEGABYTE)
    flip(home, *home.largest(1))
    site.publish("filler@1", files=6, size=MEGABYTE)
    within(site, 4 * MEGABYTE)
    site.holds(site.state)


def test_a_push_sends_the_chunks_of_bad_objects(world):
    """The new version can be pulled, and so can the old one. A sound object saves the sending."""
    site, home, files = cold(world)
    numbers = itertools.count(1)

    def skips():
        """A busy machine may take too long to ask the bucket."""
        site.publish(f"same@{next(numbers)}", content=files)
        sent = cached(site.nodes[0])
        drop_cache(site, site.nodes[0])
        return sent < MEGABYTE

    eventually("a push skipped what the bucket has", skips)
    spoil(home)
    site.publish("again@1", content=files)
    site.holds(site.state)


def test_no_receipt_rests_on_a_row_that_was_not_tried(world):
    """A copy of a version with a lost object fails. What is sent in an outage reaches the disks of a quorum."""
    site, home, files = cold(world, 3)
    site("model", "copy", "m@1", "copy@1")
    home.liar.change(dict.fromkeys(home.largest(1)))
    site("model", "copy", "m@1", "other@1", "--timeout", 3, status="failure")
    home.liar.hook = lambda request: "denied"
    site.publish("again@1", content=files)
    expect(sum(cached(node) >= 3 * MEGABYTE for node in site.nodes) >= 2, "no quorum has the chunks")


def test_a_read_needs_no_listing_and_finds_a_chunk_under_any_name(world):
    """It does not need the folder owners/ either."""
    site, home, files = cold(world)
    is_over = threading.Event()
    home.liar.hook = lambda request: None if request.method != "LIST" or is_over.wait(120) else "hang-up"
    drop_cache(site, site.nodes[0])
    expect(site.pull("m@1") == files, "the model has other bytes")
    is_over.set()
    for name in home.names:
        home.liar.change({name: None, name[:-16] + "1" * 16: home.liar.objects[name]})
    home.liar.change({name: None for name in list(home.liar.objects) if "/owners/" in name})
    drop_cache(site, site.nodes[0])
    expect(site.pull("m@1") == files, "the renamed objects have other bytes")


def transfers_outlast(world, seconds):
    site, home, files = cold(world, cacheBytes=5 * MEGABYTE)
    large = site.publish("large@1", files=1, size=9 * MEGABYTE)["0.bin"]
    stored(site)
    site.adopt(world.folder())
    drop_cache(site, site.nodes[0])
    faults, has_begun, is_over = itertools.cycle(["slow-down", "internal"]), threading.Event(), threading.Event()
    held = set()

    def hook(request):
        # The files of m@1 and the last chunk of large@1 wait for the fault to begin.
        # A restarted node reads one byte by itself, and that is no sign of the pull.
        if not request.range and 0.4 * MEGABYTE < len(home.liar.objects.get(request.name, b"")) < MEGABYTE:
            held.add(request.name)
            has_begun.wait(60)
        return next(faults) if has_begun.is_set() and not is_over.is_set() else None

    home.liar.hook = hook
    pulled = world.path("pulled")
    door = node_door(site)
    door.socket = functools.partial(door.socket, seconds + 60)
    with concurrent.futures.ThreadPoolExecutor() as pool, door.open("GET", "/large/resolve/1/0.bin") as answer:
        download = pool.submit(answer.read)
        pull = site.begin("model", "pull", "m@1", pulled)
        eventually("the pull had begun", lambda: len(held) > 1)
        has_begun.set()
        backup = site.begin("backup", "run")
        push = pool.submit(site.publish, "new@1", files=7, size=MEGABYTE)
        home.liar.stopped.wait(seconds)
        is_over.set()
        expect(download.result() == large, "the download has other bytes")
        push.result()
    pull.end()
    backup.end()
    expect(files_in(pulled) == files, "the pull has other bytes")
    same(stored(site)["badObjects"], 0, "the number of bad objects is")


def test_transfers_outlast_a_bucket_that_throttles_and_fails(world):
    """A pull, a download, a backup, and a push through a full cache."""
    transfers_outlast(world, 8)


@pytest.mark.long
def test_transfers_outlast_a_whole_minute_of_it(world):
    """That is longer than any timeout of a client."""
    transfers_outlast(world, 65)


@pytest.mark.long
def test_slow_puts_and_reads_are_not_repeated(world):
    """Each takes 20 seconds, and the cache is full."""
    site = world.site(settings=QUICK | {"cacheBytes": 2 * MEGABYTE})
    home = Home(site)

    def slow(method):
        def hook(request):
            body = request.body or home.liar.objects.get(request.name, b"")
            if request.method == method and len(body) > MEGABYTE / 4:
                home.liar.stopped.wait(20)
        return hook

    home.liar.hook = slow("PUT")
    files = site.publish("m@1", files=8, size=MEGABYTE // 2)
    same(stored(site)["objects"], len(home.names), "the number of rows is")
    home.liar.hook = slow("GET")
    # In a full cache, an eviction reads the object once more.
    for cache_bytes, reads_max in ((9 * MEGABYTE, 1), (2 * MEGABYTE, 2)):
        site.options["environment"]["HOLDFAST_CACHE_BYTES"] = str(cache_bytes)
        drop_cache(site, site.nodes[0])
        since = len(home.liar.requests)
        expect(site.pull("m@1") == files, "the model has other bytes")
        reads = [each.name for each in home.liar.requests[since:] if each.name in home.names and not each.range]
        expect(max(map(reads.count, reads)) <= reads_max, f"an object was read too often: {reads}")
