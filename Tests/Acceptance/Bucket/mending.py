"""Lost chunks come back from backups and from the upstream, and backups say what they lack."""

import functools
import os

from harness.checks import expect, same
from harness.conditions import condition, no_condition
from harness.doors import Gateway
from harness.fake_hub import FakeHub
from harness.homes import MEGABYTE, QUICK, Home, drop_cache, stored
from harness.waits import eventually

from .doubles import fresh, new_repository, owner_of


def lose(site, home, names):
    """The cache and these objects are gone."""
    site.nodes[0].kill()
    for name in names:
        del home.liar.objects[name]
    drop_cache(site, site.nodes[0])


def comes_back(site, version):
    eventually(f"{version} was back",
               lambda: site("model", "pull", version, site.path("pulled"), status=None).status == 0)
    expect(site.pull(version) == site.state.models[version], f"{version} has other bytes")


def test_the_leader_mends_lost_chunks_from_a_backup(world):
    """First without a bucket and beside a version that no backup has, and then with a bucket."""
    site = world.site(settings=QUICK)
    site.publish("a-lost@1")
    site.publish("saved@1")
    site.adopt(world.folder())
    site.back_up("--exclude", "a-lost")
    drop_cache(site, site.nodes[0])
    comes_back(site, "saved@1")
    site.delete("a-lost@1")
    home = Home(site)
    count = stored(site)["objects"]
    lose(site, home, home.names)
    comes_back(site, "saved@1")
    eventually("the bucket had the chunks again", lambda: len(home.names) >= count)


def test_a_backup_that_fails_a_repair_no_longer_counts_as_a_copy(world):
    """Its object has wrong bytes of the right length, which only a read shows."""
    site, place = world.site(settings=QUICK), world.folder()
    site.publish("saved@1")
    site.adopt(place, "--keep-moments", 0)
    eventually("there was a backup", lambda: world.listed(place))
    for name in place.names("objects/"):
        if 20_000 <= len(data := place.read(name)) < 21_000:
            place.write(name, bytes(len(data)))
    drop_cache(site, site.nodes[0])
    condition(site, "backup-damaged")


def test_a_lost_object_makes_backups_incomplete_until_it_is_pushed_again(world):
    """The rest is saved, and a restore of it needs --allow-missing."""
    site, place = world.site(settings=QUICK), world.folder()
    home = Home(site)
    files = site.publish("broken@1", files=1, size=50_000)
    site.publish("sound@1")
    stored(site)
    lose(site, home, home.largest(1))
    site.adopt(place, "--archive-every", "1s")
    condition(site, "backup-failed")
    expect("broken@1" in site("backup", "list", says="INCOMPLETE").text, "the list does not name the version")
    site("backup", "verify", "--level", "drill", status=1, says="The drill could not restore broken@1")
    world.refuses(place, says="broken@1")
    world.restores(place, site.state, "--allow-missing", lacking=["broken@1"])
    same([each["lackingVersions"] for each in world.catalog(place)["backups"]], [["broken@1"]], "the backups lack")
    site.publish("broken@1", content=files)
    no_condition(site, "backup-failed")
    site("backup", "verify", "--level", "drill")
    world.restores(place, site.state)


def test_the_drill_of_a_backup_without_models_reads_the_bucket(world):
    """A new bucket starts a backup. The drill fails for a damaged and for a missing object."""
    site, place = world.site(settings=QUICK), world.folder()
    site.publish("m@1")
    site.adopt(place, "--exclude", "*")
    eventually("there was a backup", lambda: world.listed(place))
    home = Home(site)
    eventually("a backup knew the bucket", lambda: world.catalog(place).get("bucketGraceMillisecondsMax"))
    site("backup", "list", says="up to 90 days")
    site("backup", "schedule", "pause")
    stored(site)
    same(site.json("backup", "verify", "--level", "drill")["versionsInBucket"], 1, "the drill has found")
    world("backup", "verify", "--level", "drill", *place.options, says="proves nothing about them")
    drop_cache(site, site.nodes[0])
    name, = home.largest(1)
    home.liar.objects[name] = home.liar.objects[name][::-1]
    site("backup", "verify", "--level", "drill", status=1, says="lacks parts of m@1")
    del home.liar.objects[name]
    site("backup", "verify", "--level", "drill", status=1, says="lacks parts of m@1")
    for prefix in ("home", "home/backups", ""):
        site("backup", "init", home.liar.url(prefix), "--name", "near", status="failure", says="keeps its models")
    site("backup", "init", home.liar.url("home2"), "--name", "near", "--paused", says="same bucket")


def test_a_drill_names_a_left_out_version_that_was_deleted_since(world):
    """The newest moment does not need it, but the backup lists it."""
    site, place = world.site(settings=QUICK), world.folder()
    Home(site).store(site, "m@1")
    site.adopt(place, "--exclude", "*", "--archive-every", "1s")
    backup = site.back_up()["id"]
    site.delete("m@1")
    site.archived(place)
    site("backup", "verify", backup, "--level", "drill", says="may lack m@1")


def test_the_list_names_versions_that_were_freed_before_any_backup(world):
    """With and without the cluster. A restore of the revision that it names fails."""
    site, place = world.site(), world.folder()
    site.adopt(place)
    site.back_up()
    site.publish("step@1")
    site.delete("step@1")
    site.publish("step@2")
    site.back_up()
    site("backup", "schedule", "resume")
    unsaved, = eventually("the archive had the steps", lambda: world.catalog(place)["ranges"][0].get("unsavedVersions"))
    expect("Every moment" not in site("backup", "list", says="lack step@1").text, "the list promises every moment")
    world.refuses(place, "--revision", unsaved["fromRevision"], says="step@1")


def test_lost_fetched_files_come_from_the_upstream_again(world):
    """In the middle of a download, with the listing lost too, and for an import. Cached files are no versions, so
    an import of the bucket leaves them out."""
    site, hub = world.site(settings=QUICK), FakeHub(world)
    home, files = Home(site), {"big.bin": os.urandom(5 * MEGABYTE), "small.bin": os.urandom(30_000)}
    hub.commit("org/m", files)

    def downloads():
        door = Gateway(site, "--upstream", hub.url)
        expect(door.get("/org/m/resolve/main/big.bin").body == files["big.bin"], "the gateway has sent other bytes")
        door.kill()
        stored(site)

    downloads()
    lose(site, home, home.largest(2)[:1])
    downloads()
    lose(site, home, home.names)
    downloads()
    found = fresh(world).json("bucket", "import", home.url, "--key", home.key)
    same((found["imported"], found["deleted"]), ([], []), "the import has brought and skipped")
    lose(site, home, home.largest(1))
    for _ in range(2):
        site("model", "import", "hf://org/m", "--upstream", hub.url)
    same(dict(hub.downloads()), {"big.bin": 4, "small.bin": 1}, "the upstream has sent")
    expect(site.pull("org/m") == files, "the imported version has other files")


def test_a_fetch_outlasts_the_wait_for_room_in_a_full_cache(world):
    """The bucket takes no chunk meanwhile."""
    site, hub = world.site(settings=QUICK | {"cacheBytes": MEGABYTE}), FakeHub(world)
    home, data = Home(site), os.urandom(MEGABYTE // 2)
    hub.commit("org/m", {"w.bin": data})
    door = Gateway(site, "--upstream", hub.url)
    door.socket = functools.partial(door.socket, 60)

    def slow(request):
        if request.method == "PUT" and "chunks/" in request.name:
            home.liar.stopped.wait(12)
    home.liar.hook = slow
    site.publish("filler@1", files=1, size=800_000)
    expect(door.get("/org/m/resolve/main/w.bin").body == data, "the gateway has sent other bytes")


def test_a_drill_looks_in_the_bucket_also_if_an_older_backup_has_the_version(world):
    """That backup will go."""
    site, home, objects = owner_of(world, "m@1", settings=QUICK | {"cacheBytes": 1})
    new_repository(site, "main")
    site.back_up()
    site.write("key")
    backup = site.back_up("--exclude", "*")["id"]
    same(site.json("backup", "verify", backup, "--level", "drill")["versionsInBucket"], 1, "the drill has found")
    # Otherwise the leader may repair the bucket from the older backup before the drill looks.
    home.liar.hook = lambda request: "denied" if request.method == "PUT" and "chunks/" in request.name else None
    home.liar.change(dict.fromkeys(objects))
    site("backup", "verify", backup, "--level", "drill", status=1, says="lacks parts of m@1")
