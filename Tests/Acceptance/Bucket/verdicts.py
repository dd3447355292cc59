"""No verdict is better than what the cluster has seen."""

import os
import threading
import time

from harness.checks import expect, same
from harness.conditions import condition, no_condition
from harness.disk_faults import inject
from harness.homes import QUICK, Home, cached, drop_cache, status, stored
from harness.pairs import await_standby, follow
from harness.waits import eventually, seldom
from harness.weights import Weights

from .doubles import attached, fresh, holding, names_only, owner_of, restored, wake
from .heirs import records_say
from .last_copies import flip, flipped, uneven, with_cold_standby, with_version


def is_named(site, version): return version in site("status", status=None).text


def damage_file(site, large):
    """Flips a bit in the second chunk of these bytes."""
    [file] = [each for each in site.nodes[0].directory.glob("chunks/??/*") if large[5 << 20:][:64] in each.read_bytes()]
    file.chmod(0o600)
    file.write_bytes(flipped(file.read_bytes()))


def test_a_listing_that_is_under_way_answers_no_later_loss(world):
    """Two versions lose an object behind its back. A pull meets only one of them."""
    site, home, first, second, third = owner_of(world, "a@1", "b@1", "c@1", settings=QUICK)
    drop_cache(site, site.nodes[0])
    has_read, may_end, change = threading.Event(), threading.Event(), home.liar.change
    # The listing's last step is a look at the claims, before it reports this loss.
    lost = max(first, key=lambda name: len(home.liar.objects[name]))

    def hook(request):
        if request.name == lost and request.range:
            has_read.set()
        elif has_read.is_set() and request.prefix == "home/owners/" and not may_end.is_set():
            home.liar.hook = None
            may_end.wait(50)
    seldom("the status was good", lambda: site("status", status=None).status == 0)
    home.liar.hook = hook
    change({lost: None})
    check = site.begin("bucket", "check")
    eventually("the listing had come to its end", lambda: home.liar.hook is None)
    change(dict.fromkeys(second | third))
    site("model", "pull", "b@1", world.path("pulled"), status="failure")
    may_end.set()
    check.end("failure", says="a@1 cannot be pulled")
    seldom("the status named the third version", lambda: is_named(site, "c@1"))


def test_a_cluster_that_can_write_its_hold_again_lists_the_bucket(world):
    """An owner could delete objects until then."""
    site, home = with_version(world, uneven())
    holding_is_denied = threading.Event()

    def hook(request):
        if request.method == "PUT" and "holds/" in request.name:
            holding_is_denied.set()
            return "denied"
    home.liar.hook = hook
    eventually("a renewal had failed", holding_is_denied.is_set)
    since = len(home.liar.requests)
    home.liar.change({name: None for name in list(home.liar.objects) if "holds/" in name})
    eventually("the leader had listed the bucket", lambda: any(
        each.prefix == "home/chunks/" for each in home.liar.requests[since:]) and "listedMilliseconds" in status(site))
    home.liar.change(dict.fromkeys(home.largest(1)))
    home.liar.hook = None
    seldom("the status named the version", lambda: is_named(site, "m@1"))


def test_a_woken_cluster_trusts_no_listing_before_it_has_found_its_hold(world):
    """Its hold has expired, and an object is gone. The list of holds is slow."""
    site, home = with_version(world, uneven())
    site.nodes[0].kill()
    home.liar.change(dict.fromkeys([*home.largest(1), *(name for name in home.liar.objects if "holds/" in name)]))
    may_end = threading.Event()
    home.liar.hook = lambda request: "hang-up" if request.prefix == "home/holds/" and not may_end.wait(50) else None
    site.start(site.nodes[0])
    site("cluster", "status", "--wait", "complete", "--timeout", 3, status=69)
    expect("Everything works" not in site("status", status=None).text, "the status trusts the old listing")
    may_end.set()
    seldom("the status named the version", lambda: is_named(site, "m@1"))


def test_one_denied_object_counts_as_bad(world):
    """All others can be read. A restart hides nothing, and a cached chunk is stored again."""
    site, home = with_version(world, uneven())
    denied = set(home.largest(1))
    home.liar.hook = lambda request: "denied" if request.name in denied else None
    site("bucket", "check", "--all", status="failure", says="archived: 1.")
    site.nodes[0].kill()
    wake(site)
    condition(site, "bucket-damaged")
    seldom("the status named the version", lambda: is_named(site, "m@1"))
    denied.clear()
    site.holds(site.state)
    no_condition(site, "bucket-damaged")
    stored(site)
    denied.update(home.largest(2))
    site("bucket", "check", status="failure")
    eventually("the chunk was stored again", lambda: status(site)["badObjects"] == 0)
    drop_cache(site, site.nodes[0])
    site.holds(site.state)


def test_a_full_check_reads_the_versions_without_rows(world):
    """An import needs those of a former owner."""
    former, home, _ = owner_of(world, "kept@1", settings=QUICK)
    heir = restored(world, names_only(former), former.state, settings=QUICK)
    other = home.store(former, "other@1")
    holding(former, home).nodes[0].kill()
    attached(heir, home)("bucket", "take-over")
    heir("bucket", "check", "--all", says="Nothing is wrong")
    flip(home, max(other, key=lambda name: len(home.liar.objects[name])))
    heir("bucket", "check", "--all", status="failure", says="other@1 is damaged")
    eventually("the status named the version", lambda: "other@1" in str(heir.condition("bucket-damaged")))


def test_an_extraction_at_a_lone_node_replaces_a_damaged_file(world):
    """The version has more chunks than one batch."""
    site, place, large = world.site(), world.folder(), world.random.randbytes(12 * 2**20)
    files = site.publish("m@1", content={f"{number}.dat": b"%d" % number for number in range(300)} | {"w.dat": large})
    site("backup", "run", *place.options)
    site("model", "delete", "m@1")
    damage_file(site, large)
    site("backup", "extract", "--model", "m@1", *place.options)
    expect(site.pull("m@1") == files, "the version has other bytes")


def test_a_lone_node_makes_no_copy_of_a_damaged_file(world):
    """Nobody has noticed the wrong bit."""
    site, large = world.site(), world.random.randbytes(12 * 2**20)
    site.publish("m@1", content={"w.dat": large})
    damage_file(site, large)
    site("model", "copy", "m@1", "copy@1", "--timeout", 3, status="failure")
    same(list(site.versions()), ["m@1"], "the versions are")


def test_a_scrub_counts_and_replaces_an_unreadable_file_of_the_cache(world):
    """The bucket has the version, and a reader has met the fault before the scrub."""
    site, weights = world.site(settings=QUICK), Weights(world, 2, is_random=True)
    Home(site)
    site("model", "push", "m@1", weights.save())
    stored(site)
    file = weights.chunk_file(site.nodes[0], 1)
    inject(world, site.nodes[0], "pread64,sendfile", "error=EIO", file)
    # The fault follows the name, so it strikes each new file too. The reader gets the bucket's bytes.
    site("model", "verify", "m@1")
    os.link(file, old := world.path("old"))
    same(site("cluster", "scrub", "--json", status=None).json["badChunks"], 1, "the damaged chunks are")
    expect(not file.samefile(old), "the file was not replaced")
    incoming = site.nodes[0].directory / "chunks/incoming"
    incoming.rmdir()
    incoming.symlink_to(incoming.name)
    site("cluster", "scrub", status=69, says="was not replaced")


def test_a_push_to_a_sole_voter_replaces_a_damaged_file(world):
    """The second node has no vote, and is down."""
    site, large = world.site(), world.random.randbytes(12 * 2**20)
    site.join(site.path("learner")).kill()
    site.publish("m@1", content={"w.dat": large})
    damage_file(site, large)
    site.publish("n@1", content={"w.dat": large})
    expect(site.pull("n") == {"w.dat": large}, "the version has other bytes")


def test_leaving_warns_of_backups_without_models(world):
    """No place but the disks would have a new model. The advice ends that."""
    site, _, _ = owner_of(world, "m@1", settings=QUICK)
    site.adopt(world.folder(), "--exclude", "*")
    site("bucket", "leave", says="backup schedule set --repository main --exclude ''")
    condition(site, "backup-missing", says="leave out every model")
    site("backup", "schedule", "set", "--repository", "main", "--exclude", "")
    same(site.back_up()["versions"], 1, "the number of saved versions is")
    no_condition(site, "backup-missing")


def test_leaving_at_a_standby_leaves_the_standbys_bucket(world):
    """The token works at both sites, and the primary has a bucket too."""
    primary, standby = world.site(settings=QUICK), world.site(settings=QUICK)
    own, other = Home(standby), Home(primary)
    follow(standby, primary)
    standby.token = primary.token
    primary.publish("m@1")
    await_standby(primary, standby)
    stored(standby)
    drop_cache(standby, standby.nodes[0])
    standby("bucket", "leave", says=own.url)
    same(status(primary)["url"], other.url, "the primary's bucket is")
    expect(cached(standby.nodes[0]) > 0, "the standby has not fetched its models")


def test_a_damaged_record_hides_no_other_finding_of_a_check(world):
    """The record of a freed version cannot be repaired, and so nothing is erased."""
    site, home, lost, freed = owner_of(world, "lost@1", "freed@1", settings=QUICK)
    site.delete("freed@1")
    # Until the leader has read the new record back, it keeps the old one, and could repair from that.
    records_say(home, "erased", "listed")
    [record] = [name for name in list(home.liar.objects) if name.endswith(".erased")]
    drop_cache(site, site.nodes[0])
    home.liar.change(dict.fromkeys(lost) | {record: b"damaged"})
    check = site("bucket", "check", status="failure", says="lost@1 cannot be pulled")
    expect("NOT erased" in check.text and record.removeprefix(home.prefix) in check.text, check.text)
    home.has_not_deleted(freed)


def test_a_check_and_an_import_name_a_lost_version_without_rows(world):
    """The backup was made while the version was waiting for the bucket."""
    site, home, _ = owner_of(world, "a@1", settings=QUICK)
    home.liar.hook = lambda request: "denied" if request.method == "PUT" and "chunks/" in request.name else None
    site.publish("m@1", size=50_000)
    copy = restored(world, names_only(site), site.state, settings=QUICK)
    home.liar.hook = None
    stored(site)
    site.nodes[0].kill()
    home.liar.change(dict.fromkeys(home.largest(1)))
    attached(copy, home)("bucket", "check", status="failure", says="m@1 cannot be pulled")
    copy("bucket", "import", home.url, "--key", home.key, status="failure", says="FAILED: m@1")


def test_an_import_from_a_mirror_does_not_move_the_bucket(world):
    """New models would go only to the mirror."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    with home.liar.lock:
        home.liar.change({name.replace("home/", "mirror/", 1): data
                          for name, data in home.liar.objects.items() if "holds/" not in name})
    site("bucket", "import", home.liar.url("mirror"), "--key", home.key, status="failure", says="does not move")
    same(status(site)["url"], home.url, "the address is")


def test_no_repository_begins_at_the_prefix_of_the_models_under_another_address(world):
    """The server has two names."""
    site, home = owner_of(world, settings=QUICK)
    site("backup", "init", home.url.replace("127.0.0.1", "localhost"), status="failure", says="keeps its models")
    site("backup", "init", home.liar.url("home/below").replace("127.0.0.1", "localhost"), says="deletes both")


def test_a_restore_warns_of_a_bucket_inside_its_repository(world):
    """An operator who empties the repository would delete the models too."""
    site, liar = fresh(world, QUICK), world.liar()
    key = world.key_file(site.json("backup", "init", liar.url("data"), "--paused", **liar.environment)["key"])
    site.back_up()
    restore = ("backup", "restore", "--repository", liar.url("data"), "--key", key, "--listen", "127.0.0.1:1")
    site(*restore, "--data", site.path("in"), "--bucket", liar.url("data/in"), says="deletes both", **liar.environment)
    apart = site(*restore, "--data", site.path("out"), "--bucket", liar.url("out"), **liar.environment)
    expect("deletes both" not in apart.text, "the restore warns of a prefix beside the repository")


def test_a_repository_that_contains_the_models_must_not_be_emptied(world):
    """The server has two names. Then the repository moves."""
    site, liar = fresh(world, QUICK), world.liar()
    key = world.key_file(site.json("backup", "init", liar.url("data").replace("127.0.0.1", "localhost"), "--paused",
                                   **liar.environment)["key"])
    with liar.lock:
        liar.change({name.replace("data/", "safe/", 1): data for name, data in liar.objects.items()})
    site("bucket", "set", liar.url("data/models"), says="deletes both", **liar.environment)
    site("backup", "init", liar.url("safe"), "--key", key, says="Do NOT empty the old place", **liar.environment)


def test_a_bad_object_makes_the_leader_repair_the_records(world):
    """Nobody runs a check. An import needs them."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    lost = home.store(site, "lost@1")
    drop_cache(site, site.nodes[0])
    seldom("the status was good", lambda: site("status", status=None).status == 0)
    records = [name for name in list(home.liar.objects) if "versions/" in name]
    home.liar.change(dict.fromkeys(records, b"") | dict.fromkeys(lost))
    site("model", "pull", "lost@1", world.path("pulled"), status="failure")
    eventually("the records were replaced", lambda: not set(records) & set(home.liar.objects))
    heir = fresh(world)
    heir("bucket", "import", home.url, "m@1", "--key", home.key)
    expect(heir.pull("m@1") == site.state.models["m@1"], "the version has other bytes")


def test_a_push_to_a_lone_node_replaces_a_damaged_file(world):
    """Nobody has noticed the wrong bit, and there is no bucket."""
    site, files = world.site(), {"w.dat": world.random.randbytes(8 * 2**20 + 300_000)}
    site.publish("m@1", content=files)
    for file in site.nodes[0].directory.glob("chunks/??/*"):
        if file.stat().st_size > 200_000:
            file.chmod(0o600)
            file.write_bytes(flipped(file.read_bytes()))
    site.publish("n@1", content=files)
    site.holds(site.state)


def test_a_slow_bucket_makes_a_switchover_slower(world):
    """Each request takes longer than a client waits for one attempt, and one command is enough."""
    primary, standby, home = with_cold_standby(world)
    seldom("the status was good", lambda: "Everything works" in primary("status", status=None).text)
    home.liar.hook = lambda request: time.sleep(3.2)
    primary("site", "switchover", "--timeout", 80)
    home.liar.hook = None
    standby.token = primary.token
    standby.holds(primary.state)


def test_an_undelete_warns_of_a_version_that_is_lost(world):
    """It must still work, so that a push can repair the version."""
    site, home = with_version(world, uneven())
    site("model", "delete", "m@1")
    same(site.json("model", "undelete", "m@1")["unavailable"], [], "these cannot be pulled")
    site("model", "delete", "m@1")
    drop_cache(site, site.nodes[0])
    home.liar.change(dict.fromkeys(home.largest(1)))
    site("bucket", "check", status=1)
    site("model", "undelete", "m@1", says="WARNING: m@1 cannot be pulled")


def test_one_object_with_wrong_bytes_leads_to_the_others(world):
    """Nobody reads the second version, and it has more objects than one sample."""
    site, home, first = owner_of(world, "read@1", settings=QUICK)
    second = home.store(site, "unread@1", files=40)
    drop_cache(site, site.nodes[0])
    wrong = [name for name in first | second if len(home.liar.objects[name]) > 10_000]
    home.liar.change({name: flipped(home.liar.objects[name]) for name in wrong})
    site("model", "pull", "read@1", site.path("pulled"), status="failure")
    eventually("the leader had found all", lambda: status(site)["badObjects"] == len(wrong))


def test_the_version_of_a_bad_object_is_sampled_among_many_sound_objects(world):
    """A newer version shares the bad chunk, and the listing misses an object of a third one."""
    site, home = owner_of(world, settings=QUICK)
    many = home.store(site, "many@1", files=300, size=300)
    wrong = [name for name in home.store(site, "m@1", files=6) if len(home.liar.objects[name]) > 10_000]
    home.store(site, "shares@1", content={"0.bin": site.state.models["m@1"]["0.bin"]})
    drop_cache(site, site.nodes[0])
    home.liar.change({name: flipped(home.liar.objects[name]) for name in wrong} | {min(many): None})
    site("model", "pull", "shares@1", site.path("pulled"), status="failure", says="bucket check --all")
    eventually("the leader had found all", lambda: status(site)["badObjects"] == len(wrong) + 1)
