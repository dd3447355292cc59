"""Extractions, imports from a bucket, replays and `--keep` leave the meaning of names and branches as it was."""

from harness.checks import expect, same
from harness.doors import Gateway, node_door
from harness.fake_hub import FakeHub
from harness.homes import QUICK, Home, stored
from harness.hub_commits import commit, inline
from harness.pairs import await_site, await_standby, follow, pause_link
from harness.sites import Site
from harness.small_models import folder
from harness.waits import eventually

from .names import NAME, gateway, imports, load, model


def test_an_extraction_keeps_pull_requests_and_tags_off_latest(world):
    """The listings stay in the backup. A tag comes back as a tag, unless it gets another name."""
    hub, site, fresh, place, files = FakeHub(world), world.site(), world.site(), world.folder(), model("main")
    main, pull_request = hub.commit(NAME, files), hub.commit(NAME, model("stranger"), branch="refs/pr/7")
    hub.renamed["old"], hub.tags[NAME, "v2"] = NAME, main
    for source in (NAME, f"{NAME}@refs/pr/7", "old"):
        imports(site, hub, source)
    door = node_door(site)
    commit(door, "team/m", inline("a", b"1"))
    door.request("POST", "/api/models/team/m/tag/main", {"tag": "v1"})
    site.adopt(place)
    site.back_up()

    key = ["--key", place.key] if place.key else []
    for reference in ("old", f"{NAME}@{pull_request}"):
        fresh("backup", "extract", "--model", reference, "--repository", place.url, *key)
    load(gateway(fresh, hub), NAME, "v2")
    same(fresh.pull(NAME), files, "the latest version has")

    door.request("DELETE", "/api/models/team/m/tag/v1")
    site("backup", "extract", "--model", "team/m@v1")
    same(load(door, "team/m", "v1"), {"a": b"1"}, "the tag has")
    site("backup", "extract", "--model", "team/m@v1", "--as", "team/copy")
    same(site.pull("team/copy"), {"a": b"1"}, "the copy has")


def move_tag(door, tag, text):
    commit(door, "team/m", inline("a", text))
    door.request("DELETE", f"/api/models/team/m/tag/{tag}", status=None)
    door.request("POST", "/api/models/team/m/tag/main", {"tag": tag})


def tagged(door, tag): return door.get(f"/team/m/resolve/{tag}/a").body


def test_an_extraction_moves_no_tag_and_brings_back_its_last_place(world):
    site = world.site()
    door = node_door(site)
    site.adopt(world.folder())
    move_tag(door, "v1", b"bad")
    site.back_up()
    move_tag(door, "v1", b"good")
    site("backup", "extract", "--model", "team/m@v1", status=2, says="exists with other content")
    same(site.json("backup", "extract", "--model", "team/m@v1", "--if-absent")["hasOtherFiles"], True, "hasOtherFiles")
    same(tagged(door, "v1"), b"good", "the tag has")
    site.back_up()
    door.request("DELETE", "/api/models/team/m/tag/v1")
    # This backup has both versions as deleted, so the one before decides.
    site.back_up()
    site("backup", "extract", "--model", "team/m@v1")
    same(tagged(door, "v1"), b"good", "the extracted tag has")


def test_an_import_from_a_bucket_moves_no_branch_of_the_upstream(world):
    """A pull request comes by itself, and then the old `main`, while the cluster knows better and has a newer name."""
    hub, site, fresh = FakeHub(world), world.site(settings=QUICK), world.site(settings=QUICK)
    home = Home(site)
    old, pull_request = hub.commit(NAME, first := model("first")), hub.commit(NAME, model("x"), branch="refs/pr/7")
    for source in (NAME, f"{NAME}@refs/pr/7"):
        imports(site, hub, source)
    stored(site)
    site.kill_all()
    fresh("bucket", "import", home.url, f"{NAME}@{pull_request}", "--key", home.key)
    fresh("model", "pull", NAME, world.path("pulled"), status="failure", says="has no latest version")
    other = world.site(settings=QUICK)
    # The model moves, and its main gets a commit with an older date.
    hub.commits.clear()
    hub.commit("maker/m", second := model("second"), first_digit="0")
    hub.renamed[NAME] = "maker/m"
    imports(other, hub, NAME)
    hub.commit(NAME, model("stranger"), first_digit="1")
    other("bucket", "import", home.url, "--key", home.key)
    same(load(gateway(other, hub), "maker/m"), second, "the new name has")
    same((other.pull(NAME), other.pull(f"{NAME}@{old}")), (second, first), "the latest version and the old one have")


def test_an_import_from_a_bucket_moves_no_tag_of_the_cluster(world):
    """The other cluster has made the same tag, and moved it."""
    site, other = world.site(settings=QUICK), world.site(settings=QUICK)
    home, doors = Home(site), [node_door(site), node_door(other)]
    for door in doors:
        move_tag(door, "moved", b"base")
    for tag in ("moved", "new"):
        move_tag(doors[0], tag, b"later")
    stored(site)
    site("bucket", "check")
    site.kill_all()
    other("bucket", "import", home.url, "--key", home.key, status=1, says="already know team/m@moved as moved")
    same([tagged(doors[1], "moved"), tagged(doors[1], "new")], [b"base", b"later"], "the tags have")
    other("model", "delete", "team/m@moved")
    other("bucket", "import", home.url, "--key", home.key)
    same(tagged(doors[1], "moved"), b"later", "after the advice, the tag has")


def test_a_replay_does_not_take_main_or_a_tag_back(world):
    """The new primary moves one tag, deletes one, and leaves one alone."""
    hub, old, new = FakeHub(world), world.site(), world.site()
    follow(new, old)
    for tag in ("moved", "deleted", "left"):
        move_tag(node_door(old), tag, b"base of " + tag.encode())
    new.token = old.token
    await_standby(old, new)
    new.kill_all()
    orphan = hub.commit(NAME, first := model("first"))
    imports(old, hub, NAME)
    hub.commit(NAME, model("old dev"), branch="dev")
    imports(old, hub, f"{NAME}@refs/heads/dev")
    for number, tag in enumerate(("moved", "moved", "deleted", "left")):
        move_tag(node_door(old), tag, b"orphan %d" % number)
    old.kill_all()
    new.start_all()
    new("site", "promote", "--force", "--accept-loss", "unknown")
    hub.commit(NAME, second := model("second"))
    imports(new, hub, NAME)
    hub.commit(NAME, dev := model("new dev"), branch="dev")
    imports(new, hub, f"{NAME}@dev")
    move_tag(door := node_door(new), "moved", b"newest")
    door.request("DELETE", "/api/models/team/m/tag/deleted")
    old.start_all()
    await_site(old, "fenced", lambda status: status["role"] == "fenced")
    old("site", "rejoin")
    await_standby(new, old)
    new("access", "quota", "set", "team/*", 1)
    old("site", "orphans", "replay", "--if-unchanged", status="failure", says="quota")
    same(tagged(door, "left"), b"base of left", "after a refused replay, the tag has")
    new("access", "quota", "delete", "team/*")
    old("site", "orphans", "replay", "--if-unchanged", status=3, says="The primary has changed the tag moved")
    same([tagged(door, "moved"), tagged(door, "left")], [b"newest", b"orphan 3"], "the tags have")
    door.get("/team/m/resolve/deleted/a", status=404)
    same(load(door, NAME, "refs/heads/dev"), dev, "the upstream's other branch has")
    same([name for name in new.versions() if "left" in name], ["team/m@left-0.hub.1"], "the versions of that tag are")
    same((new.pull(NAME), new.pull(f"{NAME}@{orphan}")), (second, first), "the latest version and the orphan have")


def test_keep_counts_only_the_versions_of_main(world):
    """Tags, other branches and fetched commits stay."""
    hub, site = FakeHub(world), world.site()
    sha, door = hub.commit(NAME, model("fetched")), node_door(site)
    imports(site, hub, NAME)
    for number in (1, 2):
        site("model", "push", NAME, folder(world, {"a": b"%d" % number}))
    door.request("POST", f"/api/models/{NAME}/tag/1", {"tag": "v1"})
    door.request("POST", f"/api/models/{NAME}/branch/dev", {})
    for text in (b"3", b"4"):
        commit(door, NAME, inline("a", text), branch="dev")
    site("model", "push", NAME, folder(world, {"a": b"5"}), "--keep", 2)
    same({name.split("@")[1] for name in site.versions()}, {sha, "v1", "2", "3", "4", "5"}, "the versions are")


def test_a_commit_or_a_tag_after_a_restore_gets_no_name_of_a_lost_one(world):
    """Its name also sorts behind the lost ones. So it stays latest if an import or a replay brings them back."""
    site, place = world.site(), world.folder()
    site.publish("team/m@v1.0", content={"f": b"base"})
    door = node_door(site)
    door.request("POST", "/api/models/team/m/tag/main", {"tag": "best"})
    door.request("DELETE", "/api/models/team/m/tag/best")
    site.adopt(place)
    site.back_up()

    def go_on(store, *contents):
        door = node_door(store)
        for content in contents:
            commit(door, "team/m", inline("f", content))
        door.request("POST", "/api/models/team/m/tag/main", {"tag": "best"})
        return set(store.versions()) - {"team/m@v1.0"}

    lost = go_on(site, b"1", b"2", b"3")
    site.kill_all()
    restored = Site.restore(world, place)
    new = go_on(restored, b"fixed", b"better")
    same(len(new), 3, "the number of new versions is")
    expect(new.isdisjoint(lost), f"{new} has a name of {lost}")
    restored.publish("team/m@v1.0-0.hub.3", content={"f": b"3"})
    same(restored.pull("team/m"), {"f": b"better"}, "latest has")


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


def test_an_import_warns_if_it_changes_what_latest_is(world):
    site, heir = world.site(settings=QUICK), world.site(settings=QUICK)
    home = Home(site)
    for name in ("outranks@9", "older@1", "alone@1"):
        site.publish(name)
    stored(site)
    site.kill_all()
    own = heir.publish("outranks@2")
    heir.publish("older@2")
    warnings = heir("bucket", "import", home.url, "--key", home.key).text.count("The latest version is now")
    same(warnings, 1, "the number of warnings is")
    heir("model", "retire", "outranks@9")
    same(heir.pull("outranks"), own, "after the advice, latest has")


def test_an_import_warns_if_main_was_an_alias(world):
    """Version 2 was rolled back, and is `latest` all the same. A model that began on a branch gets no empty `main`."""
    site, heir = world.site(settings=QUICK), world.site(settings=QUICK)
    home, door = Home(site), node_door(site)
    for content in (b"good", b"bad"):
        commit(door, "team/m", inline("w", content))
    site("model", "alias", "set", "team/m", "main", 1)
    commit(door, "team/m", inline("card", b"new"))
    commit(door, "team/begun", inline("w", b"good"), branch="dev")
    site("model", "alias", "set", "team/begun", "main", 1)
    stored(site)
    site.kill_all()
    heir("bucket", "import", home.url, "--key", home.key, says="holdfast model alias set team/m main 3")
    node_door(heir).get("/api/models/team/begun", status=404)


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


def test_an_extraction_does_not_skip_a_revert(world):
    """An earlier version has its files. A second extract finds the first one."""
    site, good = world.site(), {"f": b"good"}
    for number, files in enumerate((good, {"f": b"bad"}, good), 1):
        site.publish(f"team/m@{number}", content=files)
    site.adopt(world.folder())
    site.back_up()
    site("model", "delete", "team/m@3", "--now")
    same([site.json("backup", "extract", "--model", "team/m")["added"] for _ in range(2)], [1, 0], "the extracts add")
    same(site.pull("team/m"), good, "latest has")
    site("model", "delete", "team/m", "--all", "--now")
    for name, options in (("team/m", []), ("team/new", ["--as", "team/new"])):
        for number, says in ((1, ""), (2, "The latest version is now"), (3, "The latest version is now")):
            site("backup", "extract", "--model", f"team/m@{number}", *options, says=says)
        same(site.pull(name), good, f"after all three, {name} has")
    site.publish("team/m")
    site("backup", "extract", "--model", "team/m", says="is not the latest version")


def test_an_extraction_warns_if_hub_clients_get_another_main(world):
    """One model had an alias main, and the other one has a partly fetched commit."""
    hub, site = FakeHub(world), world.site()
    for number in (1, 2):
        site.publish(f"team/m@{number}", content={"f": b"%d" % number})
    site("model", "alias", "set", "team/m", "main", 1)
    hub.commit(NAME, model("old"))
    imports(site, hub, NAME)
    site.adopt(world.folder())
    site.back_up()
    for name in ("team/m", NAME):
        site("model", "delete", name, "--all", "--force")
    hub.commit(NAME, model("new"))
    imports(site, hub, NAME, "--include", "weights.bin")
    site("backup", "extract", "--model", "team/m", says="Hub clients get team/m@1 as main")
    site("backup", "extract", "--model", NAME, says="in place of a partly fetched commit")
    site("backup", "extract", "--model", "team/m", "--as", NAME, "--dry-run", says="no longer follows its upstream")


def test_an_import_orders_the_commits_of_two_owners_of_a_bucket_by_time(world):
    """The first owner had reached higher revisions than its heir."""
    hub, (site, heir, third) = FakeHub(world), (world.site(settings=QUICK) for _ in range(3))
    home = Home(site)
    for number in range(15):
        site.write("key", str(number))
    old = hub.commit(NAME, model("old"))
    imports(site, hub, NAME)
    stored(site)
    site("bucket", "check")
    site.kill_all()
    heir("bucket", "import", home.url, f"{NAME}@{old}", "--key", home.key)
    heir("bucket", "take-over")
    new = hub.commit(NAME, files := model("new"))
    imports(heir, hub, NAME)
    stored(heir)
    heir("bucket", "check", status=None)
    third("bucket", "import", home.url, f"{NAME}@{new}", f"{NAME}@{old}", "--key", home.key)
    same(third.pull(NAME), files, "latest has")


def test_a_lost_record_in_the_bucket_makes_no_pull_request_latest(world):
    """The record of its first listing is gone. `main` was fetched in part."""
    hub, site, fresh, files = FakeHub(world), world.site(settings=QUICK), world.site(settings=QUICK), model("main")
    home, door = Home(site), gateway(site, hub)

    def records():
        stored(site)
        site("bucket", "check")
        return {name for name in list(home.liar.objects) if name.split("/")[1] == "versions"}
    hub.commit(NAME, files | {"README.md": b"never read"})
    proposed = hub.commit(NAME, stranger := model("stranger"), branch="refs/pr/7")
    load(door, NAME, paths=list(files))
    before = records()
    door.get(f"/api/models/{NAME}/revision/refs%2Fpr%2F7")
    [listing] = records() - before
    load(door, NAME, "refs/pr/7")
    hub.branches[NAME, "refs/pr/8"] = proposed
    load(door, NAME, "refs/pr/8")
    records()
    site.kill_all()
    home.liar.change({listing: None})
    fresh("bucket", "import", home.url, "--key", home.key)
    fresh("model", "pull", NAME, world.path("pulled"), status="failure")
    same((load(node_door(fresh), NAME, paths=list(files)), fresh.pull(f"{NAME}@{proposed}")), (files, stranger),
         "main and the pull request have")


def test_no_recovery_gives_a_private_name_to_a_stranger_in_silence(world):
    hub, site, fresh, place = FakeHub(world), world.site(settings=QUICK), world.site(settings=QUICK), world.folder()
    home = Home(site)
    hub.commit(NAME, model("stranger"))
    imports(site, hub, NAME)
    home.store(site, "team/gone@1")
    site("model", "delete", "team/gone", "--all")
    site("bucket", "check")
    site.adopt(place)
    site.back_up()
    private = fresh.publish(f"{NAME.upper()}@1")
    fresh("backup", "extract", "--model", NAME, *place.options, status=2, says="another letter case")
    same(fresh.pull(NAME), private, "the other spelling has")
    said = fresh("bucket", "import", home.url, "--key", home.key, says=f"differs from {NAME.upper()} only").text
    expect("No version came back of team/gone." in said, f"the import is silent about the deleted name: {said}")


def test_an_extract_under_its_own_name_keeps_a_pull_request_off_latest(world):
    hub, site, fresh, place = FakeHub(world), world.site(), world.site(), world.folder()
    proposed = f"{NAME}@{hub.commit(NAME, model('stranger'), branch='refs/pr/7')}"
    imports(site, hub, f"{NAME}@refs/pr/7")
    site.adopt(place)
    site.back_up()
    fresh("backup", "extract", "--model", proposed, "--as", proposed, *place.options)
    fresh("model", "pull", NAME, world.path("pulled"), status="failure", says="has no latest version")


def test_a_partial_commit_is_undeleted_by_its_id_and_without_earlier_deletions(world):
    hub, site, good = FakeHub(world), world.site(), model("good")
    for files in (good, model("bad")):
        bad = hub.commit(NAME, files)
        imports(site, hub, NAME)
    site("model", "delete", f"{NAME}@{bad}")
    # The weights have the label of the first commit that had them.
    old, dev = (hub.commit(NAME, model("dev") | {"README.md": b"never read"}, branch=each) for each in ("old", "dev"))
    door = gateway(site, hub)
    for branch in ("old", "dev"):
        part = load(door, NAME, branch, ["weights.bin"])
    site("model", "delete", f"{NAME}@{old}", says=f"model undelete {NAME}@partial-list-{old}")
    site("model", "delete", f"{NAME}@{dev}", says=f"model undelete {NAME}@partial-list-{dev}")
    site("model", "undelete", f"{NAME}@{dev}")
    same([site.pull(NAME), load(node_door(site), NAME, "dev", ["weights.bin"])], [good, part], "latest and dev have")
