"""What a gateway of the previous release has fetched goes through a rolling upgrade."""

from harness.checks import same
from harness.doors import Gateway, node_door
from harness.fake_hub import FakeHub
from harness.hub_commits import commit, inline
from harness.waits import eventually

from .evicted import restart
from .rolling import await_features, previous


def read(door, name, revision="main"): return door.get(f"/{name}/resolve/{revision}/f").body


def write_in_every_way(world, site, hub, org):
    """Gateways are upgraded last. Both releases must apply each of these in the same way."""
    door = Gateway(site, "--upstream", hub.url, is_open=False).acting(site.token)
    commit(door, f"{org}/old", inline("f", b"1"))
    door.request("POST", f"/api/models/{org}/old/tag/main", {"tag": "v1"})
    door.request("POST", f"/api/models/{org}/old/branch/dev", {})
    commit(door, f"{org}/old", inline("f", b"dev"), branch="dev")
    door.request("POST", "/api/repos/move", {"fromRepo": f"{org}/old", "toRepo": f"{org}/new"})
    for name in ("kept", "gone"):
        hub.commit(f"{org}/{name}", {"f": name.encode(), "g": b"not fetched"})
        same(read(door, f"{org}/{name}"), name.encode(), "the fetched file is")
    site("model", "delete", f"{org}/gone")
    # A new gateway keeps our names at home, also while the older release leads.
    old, site.world = site.world, world
    door = Gateway(site, "--upstream", hub.url, is_open=False).acting(site.token)
    site.world = old
    hub.commit(f"{org}/next", {"f": b"a stranger's"})
    door.get(f"/{org}/next/resolve/main/f", status=404)


def test_names_that_the_older_release_has_made_stay_readable(world):
    """It has fetched `main` and a pull request. Either release leads meanwhile."""
    hub = FakeHub(world)
    main, proposed = hub.commit("org/m", {"f": b"main"}), hub.commit("org/m", {"f": b"pr"}, branch="refs/pr/7")
    with previous(world) as old:
        site = old.site(3)
        await_features(site)
        fetcher = Gateway(site, "--upstream", hub.url, is_open=False).acting(site.token)
        # A gateway answers 504 while a slow fetch goes on.
        for path in ("/org/m/resolve/main/f", "/org/m/resolve/refs%2Fpr%2F7/f"):
            eventually(f"{path} was fetched", lambda path=path: fetcher.get(path, status=None).status == 200)
        eventually("both commits were whole", lambda: len(site.versions()) == 2)

        first, second, last = site.nodes
        for node in (first, second):
            restart(site, node, world)
        for leader in (last, first):
            site("cluster", "transfer-leader", leader.number)
            write_in_every_way(world, site, hub, f"led-by-{leader.number}")
        site("cluster", "transfer-leader", last.number)
        same(site.pull(f"led-by-{first.number}/new@dev"), {"f": b"dev"}, "at the older member, the branch has")
        restart(site, last, world)
        site.world = world
        await_features(site)

        hub.stop()
        same(site.pull("org/m"), {"f": b"main"}, "latest has")
        for door in (node_door(site, node) for node in site.nodes):
            same([read(door, "org/m", each) for each in ("main", main, proposed)], [b"main", b"main", b"pr"],
                 "org/m has")
            for org in (f"led-by-{leader.number}" for leader in (last, first)):
                same([read(door, f"{org}/new", each) for each in ("main", "v1", "dev")] + [read(door, f"{org}/kept")],
                     [b"1", b"1", b"dev", b"kept"], f"{org} has")
                door.get(f"/{org}/gone/resolve/main/f", status=404)
