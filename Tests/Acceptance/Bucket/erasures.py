"""What leaves the bucket after a deletion, what stays, and what the commands say about that."""

import itertools
import struct
import threading

from harness.checks import expect, same
from harness.conditions import condition
from harness.homes import EXTENSIBLE, QUICK, Home, status, stored
from harness.pairs import await_standby, follow, pause_link
from harness.waits import eventually, seldom, until

from .doubles import attached, fresh, holding, names_only, new_repository, owner_of, recovered, restored, wake
from .heirs import records_say


def test_a_purge_that_leaves_a_version_whole_leaves_its_record(world):
    """A version that only the bucket has shares all its chunks. So the purge breaks no backup either."""
    former, home, _ = owner_of(world, "m@1", settings=QUICK)
    heir = restored(world, names_only(former), former.state, settings=QUICK)
    files = former.state.models["m@1"]
    home.store(former, "twin@1", content=files)
    holding(former, home).nodes[0].kill()
    attached(heir, home)("bucket", "take-over")
    names_only(heir, "second")
    heir.delete("m@1")
    [hold] = seldom("the hold was silent", lambda: [each for each in status(heir)["holds"] if each["isSilent"]])
    said = heir("bucket", "purge", "--hold", hold["id"], "--yes", status=1, says="m@1 stays").text
    expect("breaks" not in said, said)
    same(sum("versions/" in name for name in home.liar.objects), 2, "the number of records is")


def test_a_check_leaves_the_last_copy_of_a_version_that_was_deleted_by_mistake(world):
    """The backups leave models out. A purge names the version and the backup, and needs a yes. Until then, the version
    can come back under its name, and a purge removes only the objects of its first upload."""
    site, home, names = owner_of(world, "m@1", settings=QUICK)
    [backup] = world.listed(names_only(site))
    site.delete("m@1")
    for words in ([], ["--all"]):
        site("bucket", "check", *words, says="holdfast bucket purge --erased")
    said = site("bucket", "purge", "--erased", status=2, says="--yes").text
    expect("m@1" in said and backup in said, said)
    home.has_not_deleted(names)
    importing = ("bucket", "import", home.url, "--key", home.key)
    same(site.json(*importing)["imported"], [], "an import without the name has brought")
    site(*importing, "m@1", says="m@1 is now the latest version")
    records_say(home, "listed")
    stored(site)
    site("bucket", "purge", "--yes")
    same((len(home.names), names & set(home.names)), (len(names), set()), "the count, and the first objects are")
    site("bucket", "check", "--all")
    site("model", "delete", "m@1", "--now")
    site.erase(says="m@1 is erased")
    same(home.names, [], "the objects are")
    site("bucket", "purge", "--erased")


def test_an_unfinished_push_of_the_same_files_stops_an_erasure(world):
    """The purge says so, and erases the version after the abort."""
    site, home = owner_of(world, settings=QUICK)
    files, directory = {f"{number}.bin": world.random.randbytes(300_000) for number in range(6)}, world.path("model")
    directory.mkdir()
    for name, data in files.items():
        (directory / name).write_bytes(data)
    push = site.begin("model", "push", "m", directory, "--rate-limit", "20kB")
    [upload] = eventually("the push had named its chunks", lambda: [
        each for each in site.json("model", "uploads", "list")["uploads"] if each["chunks"] >= len(files)])
    push.process.kill()
    home.store(site, "m@1", content=files)
    site.delete("m@1")
    site.erase(status=1, says="m@1 is NOT erased")
    site("model", "uploads", "abort", upload["upload"])
    site.erase(says="m@1 is erased")
    same(home.names, [], "the objects are")


def let_expire(site, home, version):
    """Deletes a version, and lets the day for an undelete pass."""
    node, environment = site.nodes[0], site.options["environment"]
    site("model", "delete", version)
    # Only a revision that the node has at its start can be old by the time of day.
    node.process.terminate()
    node.process.wait()
    node.kill()
    (site.world.work / "clock").write_bytes(struct.pack("<qq", 25 * 3600 * 10**9, 0))
    environment |= {"HOLDFAST_INTERPOSER": str(site.world.work), "HOLDFAST_SWEEP_MILLISECONDS": "200"}
    wake(site)
    eventually("the time for an undelete was over", lambda: not site.json("model", "list", "--deleted")["models"])
    node.kill()
    del environment["HOLDFAST_INTERPOSER"]
    wake(site)
    eventually("the record said so", lambda: any(name.endswith(".freed") for name in list(home.liar.objects)))


def test_an_erasure_of_a_model_names_the_versions_that_it_leaves(world):
    """One was freed before."""
    site, home, *_ = owner_of(world, "m@1", "m@2", settings=QUICK)
    let_expire(site, home, "m@1")
    site("model", "delete", "m", "--all", "--now", "--force")
    site.erase(says="WARNING: NOT erased: m@1.")
    site("bucket", "purge", "--yes")
    same(home.names, [], "the objects are")


def test_no_version_is_erased_while_its_puts_are_under_way(world):
    """The bucket is slow in the second batch."""
    site, home = owner_of(world, settings=QUICK)
    puts, is_stalled, may_end = itertools.count(1), threading.Event(), threading.Event()

    def hook(request):
        if request.method == "PUT" and "chunks/" in request.name and next(puts) > 32:
            is_stalled.set()
            may_end.wait(50)
    home.liar.hook = hook
    site.publish("m@1", files=50)
    eventually("a put had stalled", is_stalled.is_set)
    site.delete("m@1")
    site.erase(status=1, says="NOT erased")
    may_end.set()
    seldom("a purge had erased it", lambda: "NOT erased" not in site.erase(status=None).text)
    same(home.names, [], "the objects are")


def test_an_erasure_waits_for_a_record_that_is_on_its_way(world):
    """Otherwise the slow put would bring back the version's message and labels."""
    site, home = owner_of(world, settings=QUICK)
    is_stalled, may_end = threading.Event(), threading.Event()

    def hook(request):
        if request.method == "PUT" and request.name.endswith(".listed"):
            is_stalled.set()
            may_end.wait(50)
    home.liar.hook = hook
    site.publish("m@1")
    eventually("the first record was on its way", is_stalled.is_set)
    site.delete("m@1")
    purge = site.begin("bucket", "purge", "--erased", "--yes")
    # A purge that did not wait would end before these commands.
    for _ in range(20):
        status(site)
    same(purge.process.poll(), None, "the status of the purge is")
    may_end.set()
    purge.end(says="m@1 is erased")
    same([name for name in list(home.liar.objects) if "versions/" in name or "chunks/" in name], [], "the objects are")


def test_a_former_leader_does_not_repeat_the_put_of_a_record(world):
    """The bucket throttles it. The next leader cannot know of that put."""
    site, puts, may_end = world.site(3, settings=QUICK), [], threading.Event()
    home = Home(site)

    def hook(request):
        if request.method == "PUT" and request.name.endswith(".listed"):
            puts.append(request)
            may_end.wait(50)
            return "slow-down"
    home.liar.hook = hook
    site.publish("m@1")
    eventually("the first record was on its way", lambda: puts)
    site.delete("m@1")
    site("cluster", "transfer-leader", site.leader().number % 3 + 1)
    since, count = len(home.liar.requests), len(puts)
    eventually("the next leader had written its hold", lambda: any(
        each.method == "PUT" and "holds/" in each.name for each in home.liar.requests[since:]))
    site("bucket", "status")
    may_end.set()
    site.erase("--timeout", 100, says="m@1 is erased")
    same(len(puts), count, "the number of puts is")


def test_no_version_is_erased_while_its_record_stays(world):
    """The bucket is full at first, and then loses the deletion of the record."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    eventually("it had a record", lambda: any(name.endswith(".listed") for name in list(home.liar.objects)))
    faults = {"PUT": "full", "DELETE": "lose"}
    home.liar.hook = lambda request: faults.get(request.method) if "versions/" in request.name else None
    site.delete("m@1")
    site.erase(status=1, says="m@1 is NOT erased wholly")
    del faults["DELETE"]
    said = site.erase(says="m@1 is erased").text
    expect("NOT erased" not in said, said)
    same([name for name in list(home.liar.objects) if "versions/" in name], [], "the records are")


def test_no_version_is_erased_while_another_cluster_holds_everything(world):
    """After a move, the other cluster's hold does. The version has no chunk of its own."""
    site, home, _ = owner_of(world, "kept@1", settings=QUICK)
    site("model", "copy", "kept@1", "m@1")
    eventually("both had a record", lambda: sum("versions/" in name for name in list(home.liar.objects)) == 2)
    attached(fresh(world, QUICK), home)
    home.liar.objects |= {name.replace("home/", "new/", 1): data for name, data in list(home.liar.objects.items())
                          if "holds/" not in name}
    site("bucket", "set", home.liar.url("new"), "--key", home.key)
    site("model", "delete", "m@1", "--now", "--force")
    site.erase(status=1, says="m@1 is NOT erased. Another cluster holds it")
    site("bucket", "purge", "m@1", "--yes", status=1, says="Another cluster holds it")


def test_a_purge_does_not_erase_what_is_deleted_during_it(world):
    """It has listed the objects before."""
    site, home, *_ = owner_of(world, "m@1", "late@1", settings=QUICK)
    is_stalled, may_end = threading.Event(), threading.Event()

    def hook(request):
        if request.method == "DELETE" and "chunks/" in request.name:
            is_stalled.set()
            may_end.wait(50)
    home.liar.hook = hook
    site.delete("m@1")
    purge = site.begin("bucket", "purge", "--erased", "--yes")
    eventually("the purge was deleting", is_stalled.is_set)
    site.delete("late@1")
    eventually("no record said listed", lambda: not any(name.endswith(".listed") for name in list(home.liar.objects)))
    may_end.set()
    purge.end(1, says="late@1 is NOT erased")
    site.erase(says="late@1 is erased")
    same(home.names, [], "the objects are")


def test_an_erasure_says_which_chunks_stay_although_the_record_changes(world):
    """The bucket is full until the purge has made room. Then the leader writes the record of the deletion."""
    site, home, _ = owner_of(world, "kept@1", settings=QUICK)
    home.store(site, "m@1", content=site.state.models["kept@1"] | {"own": world.random.randbytes(20_000)})
    eventually("both had a record", lambda: sum("versions/" in name for name in list(home.liar.objects)) == 2)
    has_room = threading.Event()

    def hook(request):
        if request.method == "PUT" and "holds/" not in request.name and not has_room.is_set():
            return "full"
        if request.method == "DELETE" and "chunks/" in request.name:
            has_room.set()
        elif "chunks/" in request.prefix and has_room.is_set():
            eventually("the record had changed", lambda: sum(
                name.endswith(".listed") for name in list(home.liar.objects)) == 1)
    home.liar.hook = hook
    site.delete("m@1")
    site.erase(says="m@1 is erased, except for the chunks that other versions have too")


def test_a_purge_names_both_twins_that_lose_an_object(world):
    """Its bytes count for one of them. Another cluster holds their other objects."""
    site, home, _ = owner_of(world, "base@1", settings=QUICK)
    fresh(world, QUICK)("bucket", "import", home.url, "--key", home.key)
    home.store(site, "a@1", content=site.state.models["base@1"] | {"own": world.random.randbytes(20_000)})
    site("model", "copy", "a@1", "b@1")
    eventually("all had a record", lambda: sum("versions/" in name for name in list(home.liar.objects)) == 3)
    for version in ("base@1", "a@1", "b@1"):
        site("model", "delete", version, "--now", "--force")
    seldom("something could go", lambda: "would go" in site("bucket", "purge", "--dry-run").text)
    said = site("bucket", "purge", "--yes", status=1, says="shared objects deleted").text
    expect("a@1 stays" not in said and "b@1 stays" not in said, said)


def test_the_status_warns_while_the_bucket_throttles_the_record_of_an_undelete(world):
    """An import would skip the version meanwhile."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    site("model", "delete", "m@1")
    eventually("the record said deleted", lambda: any(name.endswith(".deleted") for name in list(home.liar.objects)))
    home.liar.hook = lambda request: "slow-down" if request.name.endswith(".listed") else None
    site("model", "undelete", "m@1")
    until("the status warned", lambda: "over a minute" in site("status", status=None).text, 120, pause=1)
    home.liar.hook = None
    seldom("the warning had ended", lambda: "over a minute" not in site("status", status=None).text)
    expect(any(name.endswith(".listed") for name in list(home.liar.objects)), "the record still says deleted")


def test_a_record_follows_an_undelete_during_its_first_put(world):
    """Otherwise an import would skip the version, and a purge would remove it."""
    site, home = owner_of(world, settings=QUICK)
    is_deleted, is_stalled, may_end = threading.Event(), threading.Event(), threading.Event()

    def hook(request):
        if request.method == "PUT" and "chunks/" in request.name:
            is_deleted.wait(50)
        elif request.method == "PUT" and "versions/" in request.name:
            is_stalled.set()
            may_end.wait(50)
    home.liar.hook = hook
    site.publish("m@1")
    site("model", "delete", "m@1")
    is_deleted.set()
    eventually("the first record was on its way", is_stalled.is_set)
    since = len(home.liar.requests)
    site("model", "undelete", "m@1")
    eventually("the leader had looked for the record", lambda: any(
        each.prefix == "home/versions/" for each in home.liar.requests[since:]))
    may_end.set()
    eventually("the record said listed", lambda: any(name.endswith(".listed") for name in list(home.liar.objects)))


def test_a_backup_extends_the_grace_period_of_an_imported_version(world):
    """The former owner's second backup lists it at a revision that the heir has never had. A recovery follows."""
    former, home, _ = owner_of(world, "a@1", settings=EXTENSIBLE)
    place = names_only(former)
    heir = restored(world, place, former.state, settings=EXTENSIBLE)
    names = home.store(former, "m@1")
    former.back_up("--repository", "main", "--exclude", "*")
    former.nodes[0].kill()
    attached(heir, home)("bucket", "import", home.url, "--key", home.key)
    heir.nodes[0].kill()
    wake(recovered(heir))("bucket", "take-over")
    heir("backup", "init", place.url, "--name", "main", "--key", place.key, "--paused")
    stored(heir)
    heir("model", "delete", "m@1", "--now")
    seldom("the former owner's hold had ended", lambda: not status(heir)["holds"])
    home.outlast_grace(heir)
    home.has_not_deleted(names)


def test_a_backup_after_the_deletion_extends_the_grace_period_if_it_lists_the_version(world):
    """The former owner does not know of the deletion. Its backups keep nothing that they do not list."""
    former, home, names = owner_of(world, "m@1", settings=EXTENSIBLE)
    place = new_repository(former, "main")
    heir = fresh(world, EXTENSIBLE)
    heir("bucket", "import", home.url, "--key", home.key)
    heir("bucket", "take-over")
    heir("backup", "init", place.url, "--name", "main", "--key", place.key, "--paused")
    stored(heir)
    heir("model", "delete", "m@1", "--now")
    backup = former.back_up("--repository", "main", "--exclude", "*")["id"]
    former.nodes[0].kill()
    seldom("the former owner's hold had ended", lambda: not status(heir)["holds"])
    home.outlast_grace(heir)
    home.has_not_deleted(names)
    heir("bucket", "purge", "--yes", says=backup)


def test_a_late_purge_erases_the_objects_of_a_former_owner(world):
    """After a full restore, each chunk has two objects. Only the new ones go when the grace period is over."""
    former, home, old = owner_of(world, "secret@1")
    place = new_repository(former, "main")
    former.back_up("--repository", "main")
    former.nodes[0].kill()
    heir = attached(restored(world, place, former.state), home)
    heir("bucket", "take-over")
    stored(heir)
    new = set(home.names) - old
    heir.delete("secret@1")
    home.loses(new)
    home.outlast_grace(heir)
    home.has_not_deleted(old)
    heir.erase(says="secret@1 is erased")
    same(set(home.names) & old, set(), "the objects are")


def test_a_command_warns_that_an_unknown_repository_extends_nothing(world):
    """It is named by its URL, or the cluster has forgotten it."""
    site, *_ = owner_of(world, "m@1", settings=QUICK)
    site("backup", "run", *world.folder().options, "--exclude", "*", says="does not know this repository")
    names_only(site)
    site("backup", "schedule", "remove", "--repository", "main", says="does not know this repository")


def test_orphans_keep_their_backups_whole_and_are_not_erased_silently(world):
    """A forced promotion undoes two versions. One is replayed and deleted, and a given-up backup lists it."""
    old, new = world.site(settings=QUICK), world.site(settings=QUICK)
    home = Home(old)
    follow(new, old)
    names_only(old)
    old("backup", "schedule", "set", "--keep-moments", 0)
    await_standby(old, new)
    new.token = old.token
    new.nodes[0].kill()
    home.store(old, "replayed@1")
    given_up = old.back_up("--exclude", "*")["id"]
    home.store(old, "erased@1")
    old.delete("erased@1")
    old.nodes[0].kill()
    wake(new)("site", "promote", "--force", "--accept-loss", "unknown")
    condition(wake(old), "site-fenced")
    old("site", "rejoin", "--timeout", 60)
    await_standby(new, old)
    seldom("a check named the orphan", lambda: "erased@1, which is NOT erased" in old("bucket", "check").text)
    old("site", "orphans", "replay", "--if-unchanged", status=None)
    await_standby(new, old)
    stored(old)
    old("site", "orphans", "drop", "--through", 10**15, "--yes")
    new("model", "delete", "replayed@1", "--now")
    await_standby(new, old)
    seldom("a purge named the backup", lambda: given_up in old("bucket", "purge", "--dry-run").text)
    old("bucket", "check", says="erased@1")


def test_a_version_that_a_former_owner_has_freed_can_be_erased(world):
    """Its record says that it waits for the grace period."""
    former, home, _ = owner_of(world, "m@1", settings=QUICK)
    heir = restored(world, names_only(former), former.state, settings=QUICK)
    let_expire(former, home, "m@1")
    former.nodes[0].kill()
    attached(heir, home).delete("m@1")
    heir("bucket", "take-over")
    # The former owner's hold may still name it.
    expect(any("m@1" in each for each in heir.json("bucket", "check")["findings"]), "the check is silent about m@1")


def test_an_erasure_says_which_bytes_stay(world):
    """Another version has one of the files, and the bucket keeps old versions of its objects."""
    site, home, _ = owner_of(world, "kept@1", settings=QUICK)
    home.liar.keeps_versions = True
    home.store(site, "m@1", content=site.state.models["kept@1"] | {"own.bin": world.random.randbytes(20_000)})
    site.delete("m@1")
    said = site.erase(says="m@1 is erased, except for the chunks that other versions have too").text
    expect("WARNING: The bucket keeps old versions" in said, said)
    site("bucket", "check", says="keeps old versions")
    home.liar.keeps_versions = False  # Suspended: the old versions stay.
    for number, words in enumerate((["purge", "--erased", "--yes"], ["purge", "--yes"])):
        home.store(site, f"later@{number}")
        site.delete(f"later@{number}")
        site("bucket", *words, says="keeps old versions")


def test_two_writers_of_one_record_lose_none_of_its_chunks(world):
    """The purge has listed the old record. Meanwhile the leader replaces that, and forgets the version's chunks."""
    site, home, names = owner_of(world, "m@1", settings=QUICK)
    writers, has_listed, is_stalled, may_end = [], threading.Event(), threading.Event(), threading.Event()

    def hook(request):
        if request.method == "PUT" and request.name.endswith(".erased"):
            writers.append(request)
            is_stalled.wait(50)
        elif len(writers) == 2 and request.prefix.removeprefix("home/versions/") not in ("", request.prefix):
            has_listed.set()
        elif has_listed.is_set() and request.prefix == "home/owners/" and not is_stalled.is_set():
            is_stalled.set()
            may_end.wait(50)
    home.liar.hook = hook
    site.delete("m@1")
    eventually("the tasks that record and that forget were both writing", lambda: len(writers) == 2)
    purge = site.begin("bucket", "purge", "--erased", "--yes")
    eventually("the objects were marked", lambda: status(site)["markedObjects"] == len(names))
    # After this lost deletion, only the record tells which objects are the version's.
    home.liar.hook = lambda request: "lose" if request.method == "DELETE" and "chunks/" in request.name else None
    may_end.set()
    purge.end("failure")
    home.liar.hook = None
    site.erase(says="m@1 is erased")
    same(home.names, [], "the objects are")


def test_a_lost_deletion_erases_nothing(world):
    """The server confirms it. The next purge tries again."""
    site, home, names = owner_of(world, "m@1", settings=QUICK)
    site.delete("m@1")
    home.liar.hook = lambda request: "lose" if request.method == "DELETE" and "chunks/" in request.name else None
    site.erase(status="failure", says="still lists")
    home.liar.hook = None
    site.erase(says="m@1 is erased")
    same(names & set(home.names), set(), "the objects that are left are")


def test_a_check_warns_of_old_versions_of_objects(world):
    """The purge has deleted the objects, and has failed before it could warn."""
    site, home = owner_of(world, settings=QUICK)
    home.liar.keeps_versions = True
    home.store(site, "m@1")
    site.delete("m@1")
    home.liar.hook = lambda each: "denied" if each.method == "DELETE" and not home.names else None
    site.erase(status="failure")
    home.liar.hook = None
    site("bucket", "check", says="keeps old versions")


def test_a_purge_that_breaks_no_backup_ends_no_extension(world):
    """The version was renamed, so no kind of purge can delete any of its objects. Later, the new name goes too."""
    site, home, names = owner_of(world, "old@1", settings=EXTENSIBLE)
    new_repository(site, "main")
    site("backup", "schedule", "set", "--keep-moments", 0)
    site.back_up("--exclude", "*")
    site("model", "copy", "old@1", "new@1")
    stored(site)
    site.delete("old@1")
    site("bucket", "purge", "--yes", says="old@1 stays")
    site.erase(status=1, says="old@1 is NOT erased")
    site("model", "delete", "new@1", "--now")
    home.outlast_grace(site)
    home.outlast_grace(site)
    home.has_not_deleted(names)


def test_a_seeded_standby_warns_of_an_erasure_that_it_may_have_missed(world):
    """Only the audit trail tells of the erasure. It may arrive before the leader writes the record, or after."""
    primary, standby = world.site(), world.site(settings=QUICK)
    home = Home(standby)
    follow(standby, primary)
    primary.publish("m@1")
    await_standby(primary, standby)
    stored(standby)
    pause_link(standby)
    primary("site", "limit", "--keep-bytes", 1, "--keep-hours", 1)
    primary("model", "delete", "m@1")
    primary.delete("m@1")
    primary("key", "compact", primary.write("key"))
    standby("site", "resume")
    await_standby(primary, standby)
    said = standby.erase().text
    if "WARNING: The other site may have erased m@1" in said:
        standby("bucket", "purge", "--yes")
    else:
        expect("m@1 is erased." in said, f"the purge is silent about the erasure: {said}")
    same(home.names, [], "the bucket has")
