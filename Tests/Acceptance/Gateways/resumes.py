"""A download at a branch never goes on with the bytes of another file."""

from harness.checks import expect, same
from harness.doors import Gateway, node_door
from harness.fake_hub import GO_ON, FakeHub
from harness.sites import Local

from .slow_upstream import LARGE, MIB, NAME, event, imports, is_cut


def two_commits(world, size):
    """The first commit is whole in the store, and the upstream's `main` has other weights of the same size."""
    hub, store = FakeHub(world), Local(world)
    hub.commit(NAME, {"README.md": b"1", "large.bin": b"A" * size})
    imports(store, hub)
    hub.commit(NAME, {"README.md": b"2", "large.bin": b"B" * size})
    return hub, store


def test_a_failed_fetch_takes_the_branch_back_but_not_the_download_that_it_has_cut(world):
    (hub, store), goes_on = two_commits(world, 2 * MIB), event(world)

    def breaks(request, content):
        if request.command == "HEAD":
            return GO_ON
        hub.faults["large.bin"] = lambda request, content: request.reply(403)
        request.send_file(content, until=MIB)
        return goes_on.wait()

    hub.faults["large.bin"] = breaks
    door = Gateway(store, "--upstream", hub.url)
    with door.open("GET", LARGE) as download:
        same(download.read(1000), b"B" * 1000, "the client has got")
        goes_on.set()
        expect(is_cut(download), "the download is complete")
    expect(b"from its start" in door.get(LARGE, {"Range": "bytes=1000-"}, 412).body, "the refusal names no way")
    whole = door.get(LARGE)
    expect(whole.body == b"A" * 2 * MIB, "a new download lacks the whole commit's file")
    door.get(LARGE, {"Range": "bytes=1000-", "If-Range": whole.headers["ETag"]}, 206)
    door.get(LARGE.replace("main", whole.headers["X-Repo-Commit"]), {"Range": "bytes=1000-"}, 206)


def test_an_outage_between_two_ranges_mixes_no_commits(world):
    hub, store = two_commits(world, 50_000)
    door = Gateway(store, "--upstream", hub.url, "--upstream-refresh", 0)
    same(door.get(LARGE, {"Range": "bytes=0-9"}, 206).body, b"B" * 10, "the first range has")
    hub.is_down = True
    door.get(LARGE, {"Range": "bytes=10-19"}, 412)
    expect(door.get(LARGE).body == b"A" * 50_000, "a new download lacks the whole commit's file")


def test_only_an_unfinished_download_of_the_old_file_prevents_a_resume_after_a_push(world):
    """The new file is shorter than what the client has, and `wget -c` would take 416 for success."""
    door = node_door(site := world.site())
    site.publish("m@1", content={"cut": bytes(64 * MIB), "whole": bytes(3 * MIB)})
    with door.open("GET", "/m/resolve/main/cut") as download:
        download.read(1000)
    door.get("/m/resolve/main/whole")
    site.publish("m@2", content={"cut": b"new", "whole": b"new"})
    door.get("/m/resolve/main/cut", {"Range": "bytes=1000-"}, 412)
    same(door.get("/m/resolve/main/cut", {"Range": "bytes=1-2"}, 206).body, b"ew", "a range has")
    same(door.get("/m/resolve/main/whole", {"Range": "bytes=1-"}, 206).body, b"ew", "the rest has")
