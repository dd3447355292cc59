"""Holds and records that are late, unreadable, copied or out of date."""

import pathlib
import signal
import threading

import pytest

from harness.checks import expect, same
from harness.conditions import condition, no_condition
from harness.homes import BRIEF, EXTENSIBLE, QUICK, Home, drop_cache, status, stored
from harness.pairs import await_standby, follow
from harness.waits import eventually, seldom

from .doubles import copied, fresh, holding, names_only, owner_of, reads_all_from_the_bucket, recovered, restored, wake
from .orphans import part


def below(home, folder): return {name for name in list(home.liar.objects) if name.startswith(home.prefix + folder)}


def test_an_import_holds_its_versions_before_it_ends(world):
    """The owner erases at once, long before the next regular renewal."""
    site, home, names = owner_of(world, "m@1", settings=QUICK)
    reader = fresh(world)
    reader.written = site.state
    site.delete("m@1")
    eventually("the objects were marked", lambda: status(site)["markedObjects"] == len(names))
    reader("bucket", "import", home.url, "m@1", "--key", home.key)
    site.erase(status=1, says="NOT erased")
    said = site("bucket", "check", says="NOT erased").text
    expect("Nothing is wrong" not in said, said)
    reads_all_from_the_bucket(reader)


def test_an_import_refuses_a_version_whose_deletion_is_on_its_way(world):
    """All objects are still there, and no hold can stop that request."""
    site, home, names = owner_of(world, "m@1", settings=QUICK)
    has_begun, may_end = threading.Event(), threading.Event()

    def stall(request):
        if request.method == "DELETE" and "chunks/" in request.name:
            has_begun.set()
            may_end.wait(50)
    reader = fresh(world)
    home.liar.hook = stall
    site.delete("m@1")
    purge = site.begin("bucket", "purge", "--erased", "--yes")
    eventually("the deletion had begun", has_begun.is_set)
    reader("bucket", "import", home.url, "m@1", "--key", home.key, status="failure", says="has begun to delete")
    may_end.set()
    # The reader's hold may still be there when the purge reports.
    expect(purge.end(None).status == 0 or "Another cluster holds it" in purge.text, purge.text)
    home.loses(names)
    same(list(reader.versions()), [], "the reader lists")


def test_nothing_is_stored_before_the_first_hold(world):
    """The server confirms the holds, and loses them."""
    liar, site = world.liar(), fresh(world, BRIEF)
    liar.hook = lambda request: "lose" if request.method == "PUT" and "holds/" in request.name else None
    eventually("the feature version rose", lambda: site.metric(site.nodes[0], "feature_version") >= 5)
    home = Home(site, liar)
    site.publish("m@1")
    seldom("the status named the cause", lambda: "first hold" in site("status", status=None).text)
    same(home.names, [], "the objects are")
    liar.hook = None
    stored(site)


def test_a_full_bucket_can_be_emptied(world):
    """It refuses every put, even that of a record."""
    site, home, kept = owner_of(world, "kept@1", settings=QUICK)
    ways = [(version, home.store(site, version), words)
            for version, words in (("a@1", ["purge", "--erased", "--yes"]), ("b@1", ["purge", "--yes"]))]
    home.liar.hook = lambda request: "full" if request.method == "PUT" else None
    for version, names, words in ways:
        site.delete(version)
        site("bucket", *words, says=version)
        same(names & set(home.names), set(), f"of {version}, the bucket has")
    same((set(home.names), len(below(home, "versions/"))), (set(kept), 1), "the objects and the records are")


def test_a_copied_directory_leaves_the_hold_of_its_stopped_original(world):
    """The copy's log knows the token of that hold. So does a copy of the copy."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    for _ in range(2):
        site.nodes[0].kill()
        holds = below(home, "holds/")
        site = holding(wake(copied(site)), home)
        same({f"home/holds/{each['id']}" for each in status(site)["holds"]}, holds, "the other clusters' holds are")


def test_unreadable_holds_and_records_are_replaced(world):
    """The server lists them, and its reads break off. Deleting goes on."""
    site, home, names = owner_of(world, "m@1")
    dead = below(home, "versions/") | below(home, "holds/")

    def break_off(request):
        if request.method == "PUT":
            dead.discard(request.name)
        return "hang-up" if request.method == "GET" and request.name in dead else None
    home.liar.hook = break_off
    site.delete("m@1")
    home.loses(names)


def test_a_damaged_record_of_an_unknown_version_stops_deletions_and_says_so(world):
    """Nobody knows which chunks it keeps."""
    site, home, names = owner_of(world, "m@1")
    record = f"home/versions/{7:016x}.1.1.listed"
    home.liar.change({record: b"damaged"})
    site.delete("m@1")
    condition(site, "bucket-growing")
    home.has_not_deleted(names)
    home.liar.change({record: None})
    home.loses(names)
    no_condition(holding(site, home), "bucket-growing")


def test_a_version_that_is_freed_during_its_first_puts_is_erased(world):
    """It has neither rows nor a record."""
    site, home = owner_of(world, settings=QUICK)
    has_begun, is_freed = threading.Event(), threading.Event()

    def stall(request):
        if request.method == "GET" and "chunks/" in request.name:
            has_begun.set()
            is_freed.wait(50)
    home.liar.hook = stall
    site.publish("m@1")
    eventually("a put had arrived", has_begun.is_set)
    site.delete("m@1")
    is_freed.set()
    eventually("the objects were marked", lambda: status(site)["markedObjects"] == len(home.names))
    site.erase()
    same(home.names, [], "the objects are")


def test_an_import_skips_what_a_rejoin_has_undone(world):
    """The new primary has given one of these names to other files."""
    liar = world.liar()
    site, other = world.site(settings=QUICK), world.site(settings=QUICK)
    follow(other, site)
    home = Home(site, liar)
    site.publish("m@a")
    await_standby(site, other)
    other.nodes[0].kill()
    for version in ("m@b", "undone@1"):
        home.store(site, version)
    site.nodes[0].kill()
    wake(other)("site", "promote", "--force", "--accept-loss", "unknown")
    other.token = site.token
    other.publish("m@b")
    condition(wake(site), "site-fenced")
    site("site", "rejoin", "--timeout", 60)
    await_standby(other, site)
    stored(site)
    eventually("the records said so", lambda: sum(name.endswith("orphaned") for name in below(home, "versions/")) == 2)
    found = fresh(world).json("bucket", "import", home.url, "--key", home.key)
    same((found["imported"], found["deleted"]), (["m@a", "m@b"], ["m@b", "undone@1"]), "imported and skipped are")


def test_a_restored_deletion_does_not_undo_a_later_undelete(world):
    """The backup was made in between."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    saved = site.state

    def record_says(state): eventually(state, lambda: all(name.endswith(state) for name in below(home, "versions/")))
    site("model", "delete", "m@1")
    record_says("deleted")
    place = names_only(site)
    site("model", "undelete", "m@1")
    record_says("listed")
    site.nodes[0].kill()
    heir = wake(restored(world, place, saved, settings=QUICK))
    heir("bucket", "take-over", "--key", home.key)
    heir("bucket", "check")
    same(fresh(world).json("bucket", "import", home.url, "--key", home.key)["imported"], ["m@1"], "the import has")


def test_a_restored_deletion_does_not_undo_an_undelete_during_an_outage(world):
    """The record has never shown the deletion."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    first = below(home, "versions/")
    home.liar.hook = lambda request: "denied"
    site("model", "delete", "m@1")
    place = names_only(site)
    site("model", "undelete", "m@1")
    home.liar.hook = None
    eventually("the record was replaced", lambda: not first & below(home, "versions/"))
    site.nodes[0].kill()
    heir = wake(restored(world, place, site.state, settings=QUICK))
    heir("bucket", "take-over", "--key", home.key)
    heir("bucket", "check")
    same(fresh(world).json("bucket", "import", home.url, "--key", home.key)["imported"], ["m@1"], "the import has")


def test_a_cluster_does_not_leave_a_bucket_that_hides_a_version(world):
    """The restored rows know no object of it."""
    liar = world.liar()
    site = fresh(world, QUICK)
    site.publish("m@1")
    place = names_only(site)
    home = Home(site, liar)
    stored(site)
    site.nodes[0].kill()
    hidden = {name: liar.objects[name] for name in home.largest(1)}
    liar.change(dict.fromkeys(hidden))
    heir = wake(restored(world, place, site.state, settings=QUICK))
    heir("bucket", "set", home.url, "--key", home.key)
    heir("bucket", "leave", status="failure", says="m@1")
    liar.change(hidden)
    heir("bucket", "leave")
    heir.holds(site.state)


def test_a_backup_does_not_claim_a_deleted_version_that_it_could_not_read(world):
    """The object comes back afterwards, and somebody undeletes the version."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    site.adopt(world.folder())
    site("model", "delete", "m@1")
    drop_cache(site, site.nodes[0])
    hidden = {name: home.liar.objects[name] for name in home.largest(1)}
    home.liar.change(dict.fromkeys(hidden))
    site.back_up()
    home.liar.change(hidden)
    site("model", "undelete", "m@1")
    places = site.json("model", "show", "m@1")["copies"]["places"]
    same([each["state"] for each in places if each["kind"] == "backup"], ["lacking"], "the backup is")


def test_a_backup_whose_manifest_is_unreadable_still_counts(world):
    """The sweep and the purge ask the same question."""
    site, _, _ = owner_of(world, "m@1", settings=EXTENSIBLE)
    root = pathlib.Path(names_only(site).url.removeprefix("file://"))
    site.delete("m@1")
    site.nodes[0].kill()
    for file in root.glob("backups/*"):
        file.chmod(0o600)
        file.write_bytes(file.read_bytes()[:-1])
    wake(site)("bucket", "purge", "--dry-run", says="which cannot be read")


def test_every_member_gives_the_leaders_word_on_records(world):
    """A follower must not hide a record that waits, and a former leader must not report one for ever."""
    site = world.site(3, settings=QUICK)
    home = Home(site)
    home.store(site, "m@1")

    def waiting():
        return {site.json("bucket", "status", HOLDFAST_ENDPOINT=node.endpoint)["bucket"]["waitingBytes"] > 0
                for node in site.nodes}
    home.liar.hook = lambda request: "denied" if request.method == "PUT" and "versions/" in request.name else None
    site("model", "delete", "m@1")
    eventually("all members said that the record waits", lambda: waiting() == {True})
    may_list = threading.Event()
    world.closing.callback(may_list.set)
    denies = home.liar.hook
    home.liar.hook = lambda request: may_list.wait() and None if "versions/" in request.prefix else denies(request)
    site("cluster", "transfer-leader", site.leader().number % 3 + 1)
    same(waiting(), {True}, "while the new leader's listing hangs, that a record may wait is")
    home.liar.hook = None
    may_list.set()
    eventually("no member said that it waits", lambda: waiting() == {False})


@pytest.mark.parametrize("fault", ["denied", "hangs"])
def test_an_undelete_waits_while_the_records_cannot_be_listed(world, fault):
    """An import would skip the version, although the leader has not found its outdated record yet."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)

    def is_recorded_as_deleted(): return all(name.endswith("deleted") for name in below(home, "versions/"))
    site("model", "delete", "m@1")
    stored(site)
    expect(is_recorded_as_deleted(), "nothing waits, although the deletion has no record")
    may_list = threading.Event()
    world.closing.callback(may_list.set)
    home.liar.hook = lambda request: None if "versions/" not in request.prefix else (
        "denied" if fault == "denied" else may_list.wait() and None)
    site("model", "undelete", "m@1")
    expect(status(site)["waitingBytes"], "nothing waits, although the undelete has no record")
    home.liar.hook = None
    may_list.set()
    stored(site)
    expect(not is_recorded_as_deleted(), "nothing waits, although the record is outdated")


def test_a_deletion_from_before_a_take_over_waits_for_its_record(world):
    """While the cluster only read its bucket, it compared no records."""
    first, home, _ = owner_of(world, "m@1", settings=QUICK)
    first.nodes[0].kill()
    second = wake(recovered(first))
    second("model", "delete", "m@1", "--now", "--force")
    has_claimed, may_list = threading.Event(), threading.Event()
    world.closing.callback(may_list.set)

    def hang_after_the_claim(request):
        if request.method == "PUT" and "owners/" in request.name:
            has_claimed.set()
        if has_claimed.is_set() and "versions/" in request.prefix:
            may_list.wait()
    home.liar.hook = hang_after_the_claim
    take_over = second.begin("bucket", "take-over")
    now = eventually("the cluster owned the bucket", lambda: (now := status(second))["isOwn"] and now)
    expect(now["waitingBytes"], "nothing waits, although the bucket still lists the version")
    may_list.set()
    take_over.end()
    stored(second)
    expect(all(name.endswith("erased") for name in below(home, "versions/")), "the record is outdated")


def test_a_deletion_that_a_rejoin_has_undone_waits_for_its_record(world):
    """The revision goes back. The primary freezes at once, so usually its leap of the revisions has not arrived."""
    old, home, _ = owner_of(world, "m@1", settings=QUICK)
    new = fresh(world, QUICK)
    part(old, new)
    old("model", "delete", "m@1")
    stored(old)
    old.nodes[0].kill()
    wake(new)("site", "promote", "--force", "--accept-loss", "unknown")
    condition(wake(old), "site-fenced")
    stored(old)
    home.liar.hook = lambda request: "denied" if "versions/" in request.prefix else None
    old("site", "rejoin", "--timeout", 60)
    new.nodes[0].process.send_signal(signal.SIGSTOP)
    try:
        expect(status(old)["waitingBytes"], "nothing waits, although the record still says that m@1 is deleted")
    finally:
        new.nodes[0].process.send_signal(signal.SIGCONT)
    home.liar.hook = None
    stored(old)
    expect(all(name.endswith("listed") for name in below(home, "versions/")), "the record is outdated")
