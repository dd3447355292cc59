"""Extracts, restores and outages leave the meaning of names as it was."""

from harness.checks import expect, same
from harness.doors import Gateway, node_door
from harness.fake_hub import FakeHub
from harness.hub_commits import commit, inline
from harness.pairs import await_standby, follow, pause_link
from harness.sites import Site
from harness.waits import eventually

from .names import NAME, imports, load, model


def test_a_commit_after_a_restore_gets_no_name_of_a_lost_one(world):
    site, place = world.site(), world.folder()
    site.publish("team/m@v1.0", content={"f": b"base"})
    site.adopt(place)
    site.back_up()

    def go_on(store, *contents):
        for content in contents:
            commit(node_door(store), "team/m", inline("f", content))
        return set(store.versions()) - {"team/m@v1.0"}

    lost = go_on(site, b"1", b"2", b"3")
    site.kill_all()
    new = go_on(Site.restore(world, place), b"fixed", b"better")
    same(len(new), 2, "the number of new versions is")
    expect(new.isdisjoint(lost), f"{new} has a name of {lost}")


def test_a_timestamp_as_a_version_gives_no_number_twice(world):
    """It is above the revision to which a restore leaps. A job may also push it again after the restore."""
    site, place, stamp = world.site(), world.folder(), 20261231093000
    site.publish(f"team/saved@{stamp}")
    site.adopt(place)
    site.back_up()
    site.kill_all()
    restored = Site.restore(world, place)
    eventually("the feature version was the newest", lambda: restored.status()["featureVersion"] >= 5)
    restored.publish(f"team/again@{stamp}")
    for name in ("team/saved", "team/again"):
        for content in (b"1", b"2", b"3"):
            commit(node_door(restored), name, inline("f", content))
        _, first, *rest = (int(each.split("@")[1]) for each in restored.versions() if each.startswith(name))
        expect(first > stamp + 1_000_000 and rest == [first + 1, first + 2], f"{name} has {first} and {rest}")


def test_a_standby_does_not_say_that_a_write_is_needless(world):
    """The primary may know better. `exist_ok` takes 409 for success, and `missing_ok` takes 404."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    standby.token = primary.token
    primary.publish("team/m@1")
    wishes = {"tag/main": {"tag": "best"}, "branch/dev": {}}
    for route, body in wishes.items():
        node_door(primary).request("POST", f"/api/models/team/m/{route}", body)
    await_standby(primary, standby)
    primary.kill_all()
    for route, body in (wishes | {"branch/main": {}}).items():
        node_door(standby).request("POST", f"/api/models/team/m/{route}", body, status=503)
    node_door(standby).request("DELETE", "/api/repos/delete", {"name": "team/other"}, status=503)


def test_a_gateway_tags_no_old_files_just_after_an_outage(world):
    """Its readers stay at the standby for some seconds, and that lags behind."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    standby.token = primary.token
    primary.publish("team/m@1", content={"f": b"old"})
    await_standby(primary, standby)
    pause_link(standby)
    primary.publish("team/m@2", content={"f": b"new"})
    door = Gateway(standby, HOLDFAST_ENDPOINT=f"{primary.endpoints},{standby.endpoints}").acting(primary.token)
    same(load(door, "team/m"), {"f": b"new"}, "main has")
    primary.kill_all()
    same(load(door, "team/m"), {"f": b"old"}, "in the outage, main has")
    primary.start_all()
    door.request("POST", "/api/models/team/m/tag/main", {"tag": "best"})
    same(primary.pull("team/m@best"), {"f": b"new"}, "the tag has")


def test_a_standby_answers_a_reader_who_has_made_an_empty_repository(world):
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    standby.token = primary.token
    door = Gateway(standby, HOLDFAST_ENDPOINT=f"{primary.endpoints},{standby.endpoints}").acting(primary.token)
    door.request("POST", "/api/repos/create", {"name": "team/m"})
    primary.publish("team/m@1", content={"f": b"pushed"})
    await_standby(primary, standby)
    primary.kill_all()
    same([each["name"] for each in door.request("GET", "/api/models/team/m/refs").json["tags"]], ["1"], "the tags are")


def test_an_extract_under_its_own_name_keeps_a_pull_request_off_latest(world):
    hub, site, fresh, place = FakeHub(world), world.site(), world.site(), world.folder()
    proposed = f"{NAME}@{hub.commit(NAME, model('stranger'), branch='refs/pr/7')}"
    imports(site, hub, f"{NAME}@refs/pr/7")
    site.adopt(place)
    site.back_up()
    fresh("backup", "extract", "--model", proposed, "--as", proposed, *place.options)
    fresh("model", "pull", NAME, world.path("pulled"), status="failure", says="has no latest version")


def test_an_extract_gives_no_private_name_to_a_stranger(world):
    hub, site, fresh, place = FakeHub(world), world.site(), world.site(), world.folder()
    sha = hub.commit(NAME, model("stranger"))
    imports(site, hub, NAME)
    site.adopt(place)
    site.back_up()
    private = fresh.publish(f"{NAME.upper()}@1")
    fresh("backup", "extract", "--model", f"{NAME}@{sha}", *place.options, status=2, says="another letter case")
    same(fresh.pull(NAME), private, "the other spelling has")
