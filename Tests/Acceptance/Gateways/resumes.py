"""A download at a branch never goes on with the bytes of another file."""

import concurrent.futures

import pytest

from harness.checks import expect, same
from harness.doors import Gateway, node_door
from harness.fake_hub import GO_ON, FakeHub
from harness.sites import Local
from harness.waits import until

from .names import gateway, load
from .slow_upstream import LARGE, MIB, NAME, event, imports, is_cut


def two_commits(world, size, *options):
    """A gateway has all files of the first commit, and the upstream's `main` has other weights of the same size."""
    hub = FakeHub(world)
    hub.commit(NAME, {"README.md": b"1", "large.bin": b"A" * size})
    load(door := gateway(Local(world), hub, *options), NAME)
    hub.commit(NAME, {"README.md": b"2", "large.bin": b"B" * size})
    return hub, door


def test_a_failed_fetch_takes_the_branch_back_but_not_the_download_that_it_has_cut(world):
    (hub, door), goes_on = two_commits(world, 2 * MIB), event(world)

    def breaks(request, content):
        if request.command == "HEAD":
            return GO_ON
        hub.faults["large.bin"] = lambda request, content: request.reply(403)
        request.send_file(content, until=MIB)
        return goes_on.wait()

    hub.faults["large.bin"] = breaks
    with door.open("GET", LARGE) as download:
        same(download.read(1000), b"B" * 1000, "the client has got")
        goes_on.set()
        expect(is_cut(download), "the download is complete")
    for end in ("", 1999, 2 * MIB - 1):
        expect(b"from its start" in door.get(LARGE, {"Range": f"bytes=1000-{end}"}, 412).body, "no way is named")
    whole = door.get(LARGE)
    expect(whole.body == b"A" * 2 * MIB, "a new download lacks the whole commit's file")
    door.get(LARGE, {"Range": "bytes=1000-", "If-Range": whole.headers["ETag"]}, 206)
    door.get(LARGE.replace("main", whole.headers["X-Repo-Commit"]), {"Range": "bytes=1000-"}, 206)


def test_readers_of_a_commit_that_is_gone_hold_no_branch_back(world):
    """The upstream has squashed its history. One job still asks for a file of the old commit."""
    hub, store = FakeHub(world), Local(world)
    door = Gateway(store, "--upstream", hub.url, "--upstream-refresh", 0)
    gone = hub.commit(NAME, {"README.md": b"0", "large.bin": b"gone"})
    door.get(f"/{NAME}/resolve/main/README.md")
    hub.faults[f"/resolve/{gone}/"] = lambda request, content: request.reply(404)
    for content in (b"first", b"second"):
        door.get(LARGE.replace("main", gone), status=503)
        hub.commit(NAME, {"README.md": b"0", "large.bin": content})
        same(door.get(LARGE).body, content, "main has")


def test_an_outage_between_two_ranges_mixes_no_commits(world):
    hub, door = two_commits(world, 50_000)
    same(door.get(LARGE, {"Range": "bytes=0-9"}, 206).body, b"B" * 10, "the first range has")
    hub.is_down = True
    door.get(LARGE, {"Range": "bytes=10-19"}, 412)
    expect(door.get(LARGE).body == b"A" * 50_000, "a new download lacks the whole commit's file")


def test_a_range_counts_while_it_waits_for_its_fetch(world):
    (hub, door), is_asked, goes_on = two_commits(world, 50_000, "--timeout", 60), event(world), event(world)

    def slow(request, content):
        is_asked.set()
        goes_on.wait()
        return GO_ON

    hub.faults["large.bin"] = slow
    with concurrent.futures.ThreadPoolExecutor() as pool:
        try:
            first = pool.submit(door.get, LARGE, {"Range": "bytes=0-9"}, 206)
            until("the upstream was asked", is_asked.is_set, 60)
            hub.faults["/revision/"] = lambda request, content: request.reply(502)
            door.get(LARGE, {"Range": "bytes=10-19"}, 412)
        finally:
            goes_on.set()
        same(first.result().body, b"B" * 10, "the first range has")


def test_a_reader_outlives_the_fetch_of_a_commit_that_is_gone(world):
    """A squash has kept the files. The reader of `main` joins the fetch that asks for the old commit."""
    hub, files = FakeHub(world), {"README.md": b"0", "large.bin": b"same"}
    is_asked, has_joined = event(world), event(world)
    door = Gateway(Local(world), "--upstream", hub.url, "--upstream-refresh", 0, "--timeout", 60)
    gone = hub.commit(NAME, files)
    door.get(f"/{NAME}/resolve/main/README.md")

    def lacks(request, content):
        is_asked.set()
        has_joined.wait()
        request.reply(404)

    hub.faults[f"/resolve/{gone}/"] = lacks
    hub.commit(NAME, files)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        try:
            pool.submit(door.open, "GET", LARGE.replace("main", gone))
            until("the upstream was asked", is_asked.is_set, 60)
            with door.open("GET", LARGE) as download:
                has_joined.set()
                same(download.read(), b"same", "main has")
        finally:
            has_joined.set()


@pytest.mark.parametrize("is_known", [False, True])
def test_the_end_of_an_outage_between_two_ranges_mixes_no_commits(world, is_known):
    """The gateway may not even have heard of the new commit."""
    hub, door = two_commits(world, 50_000)
    if is_known:
        door.get(LARGE.replace("main", door.get(f"/api/models/{NAME}").json["sha"]))
    hub.is_down = True
    for span in ("0-9", "10-19"):
        same(door.get(LARGE, {"Range": f"bytes={span}"}, 206).body, b"A" * 10, "a range has")
    hub.is_down = False
    door.get(LARGE, {"Range": "bytes=20-29"}, 412)


def test_ranges_of_a_small_file_go_on_when_its_commit_is_imported(world):
    """Its ETag changes then."""
    hub, store = FakeHub(world), world.site()
    hub.commit(NAME, {"README.md": b"12", "large.bin": b"A"})
    door, path = gateway(store, hub), f"/{NAME}/resolve/main/README.md"
    door.get(path, {"Range": "bytes=0-0"}, 206)
    imports(store, hub)
    same(door.get(path, {"Range": "bytes=1-1"}, 206).body, b"2", "the rest is")


def test_a_push_ends_the_resumes_of_the_old_file_but_no_other_ranges(world):
    """The end of an answer may be lost in a buffer. `wget -c` would take 416 for success if the new file is shorter."""
    door = node_door(site := world.site())
    site.publish("m@1", content={"large": bytes(MIB), "small": b"old"})
    for name in ("large", "small"):
        door.get(f"/m/resolve/main/{name}")
    site.publish("m@2", content={"large": b"new", "small": b"new"})
    door.get("/m/resolve/main/large", {"Range": "bytes=1000-"}, 412)
    same(door.get("/m/resolve/main/large", {"Range": "bytes=1-2"}, 206).body, b"ew", "a range has")
    same(door.get("/m/resolve/main/small", {"Range": "bytes=1-"}, 206).body, b"ew", "the rest has")


def test_a_name_that_looks_like_a_commit_is_no_pin(world):
    door, name = node_door(site := world.site()), "ab" * 20
    for version in (1, 2):
        site.publish(f"m@{version}", content={"large": bytes([version]) * 20_000})
    site("model", "alias", "set", "m", name, 1)
    door.get(f"/m/resolve/{name}/large")
    site("model", "alias", "set", "m", name, 2)
    door.get(f"/m/resolve/{name}/large", {"Range": "bytes=1000-"}, 412)


def test_a_short_file_does_not_pass_for_the_first_part_of_a_longer_one(world):
    hub, site, path = FakeHub(world), world.site(), f"/{NAME}/resolve/main/f"
    hub.commit(NAME, {"f": b"a" * 200})
    door = Gateway(site, "--upstream", hub.url)
    door.get(path, {"Range": "bytes=100-199"}, status=206)
    hub.commit(NAME, {"f": b"b" * 100})
    imports(site, hub)
    door.get(path, {"Range": "bytes=0-99"}, status=412)
    same(door.get(path, {"Range": "bytes=0-"}, status=206).body, b"b" * 100, "a new download has")
    door.get(f"/{NAME}/resolve/HEAD/f", {"Range": "bytes=0-99"}, status=206)
    hub.commit(NAME, {"f": b"c" * 200})
    imports(site, hub)
    door.get(f"/{NAME}/resolve/HEAD/f", {"Range": "bytes=100-199"}, status=412)
