"""A commit that was deleted and fetched again comes back from a recovery without its deleted copies."""

import pytest

from harness.checks import same
from harness.doors import node_door
from harness.fake_hub import FakeHub
from harness.homes import QUICK, Home, stored

from .names import NAME, gateway, imports, load, model
from .replayed_names import lose_and_replay


def replay(world, fetch): return lose_and_replay(world, lambda site: None, fetch, lambda site: None)


def bucket_import(world, fetch):
    site, fresh = world.site(settings=QUICK), world.site(settings=QUICK)
    home = Home(site)
    fetch(site)
    stored(site)
    site("bucket", "check")
    site.kill_all()
    fresh("bucket", "import", home.url, "--key", home.key)
    return fresh


def extract(world, fetch):
    site, fresh, place = world.site(), world.site(), world.folder()
    fetch(site)
    site.adopt(place)
    site.back_up()
    fresh("backup", "extract", "--model", NAME, *place.options)
    return fresh


@pytest.mark.parametrize(("recover", "deletions"), [(replay, 1), (bucket_import, 2), (extract, 1)])
def test_a_recovered_commit_loads_and_follows_a_rollback_of_the_upstream(world, recover, deletions):
    hub, files = FakeHub(world), model("first")
    first = hub.commit(NAME, files)

    def fetch(site):
        for _ in range(deletions):
            imports(site, hub, NAME)
            site("model", "delete", f"{NAME}@latest")
        imports(site, hub, NAME)

    site = recover(world, fetch)
    door = node_door(site)
    gateway(site, hub).get(f"/api/models/{NAME}")
    same([load(door, NAME), load(door, NAME, first)], [files, files], "the recovered commit has")
    for _ in range(2):
        hub.commit(NAME, later := model("later"))
        imports(site, hub, NAME)
        same(load(door, NAME), later, "the next commit has")
        hub.branches[NAME, "main"] = first
        imports(site, hub, NAME)
        same([load(door, NAME), site.pull(NAME)], [files, files], "after the rollback, main and latest have")
