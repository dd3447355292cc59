"""What the verbs promise when nothing fails: extract, the kinds of backup, two repositories, and who may do what."""

import collections
import threading

import pytest

from harness.checks import expect, same
from harness.folders import write_files
from harness.places import Folder
from harness.times import moment, now
from harness.waits import eventually

from .stories import lose_chunk


def test_extract_brings_one_model_back(world):
    """By name, version or alias, from the newest backup that has it. --dry-run and --if-absent change nothing."""
    site, place = world.site(), world.folder()
    one, two = site.publish("model@1"), site.publish("model@2")
    site("model", "alias", "set", "model", "prod", 1)
    site.adopt(place)
    site.back_up()
    revision = site.json("cluster", "status")["revision"]
    site("backup", "extract", "--model", "model@1", "--if-absent", says="already")
    site("backup", "extract", "--model", "model@1", "--as", "other", "--dry-run", says="would")
    site("backup", "extract", "--model", "nothing", status=3, says="No backup has")
    same(site.json("cluster", "status")["revision"], revision, "the revision is")
    site.delete("model@1")
    site.delete("model@2")
    site.back_up()
    site("backup", "extract", "--model", "model@prod", "--as", "other", says="model alias set other prod 1")
    site("model", "show", "other@latest", status=3)
    site("backup", "extract", "--model", "model", says="so model@2 is that now")
    expect((site.pull("other@1"), site.pull("model")) == (one, two), "the extracted versions have other bytes")
    site("backup", "extract", "--model", "model@2", "--if-absent")
    same(sorted(site.versions()), ["model@2", "other@1"], "the versions are")
    world("backup", "extract", "--model", "model@1", "--local", "elsewhere", *place.options,
          says="model alias set model latest 1")
    expect(world.pull("model@1", "--local", "elsewhere") == one, "another store got other bytes")


@pytest.mark.parametrize("names", [("1", "2", "3", "4"), ("v1.0", "v1.1", "v1.2", "v1.3")])
def test_an_erased_version_comes_back_under_its_name_and_moves_no_ref(world, names):
    """It keeps its time. The next push becomes the latest, and --keep takes the extracted version for the oldest."""
    site, (first, second, third, fourth) = world.site(), (f"m@{name}" for name in names)
    files = [site.publish(version) for version in (first, second, third)]
    site("model", "alias", "set", "m", "prod", names[0])
    time = site.versions()[first]["publishedMilliseconds"]
    site.adopt(world.folder())
    site.back_up()
    site.delete(first)
    result = site.json("backup", "extract", "--model", first)
    same((result["target"], result["commands"]), (first, [f"holdfast model alias set m prod {names[0]}"]), "it says")
    expect([site.pull(first), site.pull("m")] == [files[0], files[2]], "a name has other bytes")
    same([site.versions()[first][field] for field in ("publishedMilliseconds", "aliases")], [time, []], "it has")
    site("backup", "extract", "--model", second, "--as", first, status=2, says="exists with other content")
    site("model", "push", fourth, write_files(world.path("model"), {"w": b"new"}), "--keep", 3)
    same(sorted(site.versions()), [second, third, fourth], "the versions are")
    same(site.pull("m"), {"w": b"new"}, "the latest version has")


def test_extract_mends_a_version_that_lost_a_chunk(world):
    """No node has the chunk. After the extract, the same version can be pulled again."""
    site, place = world.site(), world.folder()
    files = site.publish("model@1")
    site.back_up(*place.options)
    lose_chunk(site, files["0.bin"])
    site.nodes[0].kill()
    site.start(site.nodes[0])
    site("backup", "extract", "--model", "model@1", *place.options, says="None of its bytes is missing")
    site.holds(site.state)


def test_extract_replaces_keys_and_deletes_none(world):
    """From a backup or a moment, and only below the prefix. --as, --if-absent and --dry-run leave the present values."""
    site, place = world.site(), world.folder()
    for key in ("a/changed", "a/deleted", "b/outside"):
        site.write(key, "old")
    site.adopt(place, "--archive-every", "1s")
    site.archived(place)
    site.write("a/changed", "middle")
    time = now()
    for key in ("a/changed", "a/added", "b/outside"):
        site.write(key, "new")
    site("key", "delete", "a/deleted")
    site.archived(place)
    keys = site.keys()
    for options, changes in (
            (["--dry-run"], {}), (["--as", "c/"], {"c/changed": "old", "c/deleted": "old"}), (["--if-absent"], {"a/deleted": "old"}),
            (["--at", moment(time)], {"a/changed": "middle"}), ([], {"a/changed": "old"})):
        site("backup", "extract", "--keys", "a/", *options)
        keys |= changes
        same(site.keys(), keys, f"after {options}, the keys are")
    site("backup", "extract", "--keys", "nothing/", status=3, says="No key")
    site("backup", "extract", "--keys", "", status=64, says="--all-keys")
    site("backup", "extract", "--all-keys", "--dry-run", says="would write")
    same(site.keys(), keys, "after an empty prefix, the keys are")


def test_the_kinds_differ_only_in_what_they_send(world):
    """Incremental sends what is new, differential all since the last full one, and full everything. Each restores alone."""
    site, place, made = world.site(), world.folder(), []
    site.adopt(place)
    for number, (kind, models) in enumerate((("incremental", 1), ("incremental", 1), ("differential", 2), ("incremental", 1)), 1):
        site.publish(f"model@{number}", files=1, size=1_000_000)
        backup = site.back_up("--kind", kind)
        same((backup["kind"], backup["sentBytes"] // 1_000_000), (kind if made else "full", models), "the kind and the MB are")
        made.append((backup["id"], site.state))
    full = site.back_up("--kind", "full")
    expect(full["sentBytes"] > full["bytes"] * 0.99, f"a full backup sent only a part: {full}")
    for backup, state in made:
        world.restores(place, state, backup)
        site("backup", "forget", backup)
    same({name.split("-")[1][:16] for name in place.names("objects/")}, {full["id"]}, "the objects are those of")
    world.restores(place, site.state)


@pytest.mark.parametrize(("kinds", "step", "outcome"), [
    (("incremental", "full"), 6, "incremental"), (("full", "incremental"), 6, "full"), (("full", "full"), 7, None),
    (("differential", "full"), 7, None)])
def test_a_full_backup_shares_no_object_with_one_that_overtakes_it(world, kinds, step, outcome):
    """The repository's first backup has sent everything, and waits at a step of BackupFormat.md while another one runs."""
    site, place = world.site(), world.bucket()
    site.publish("model@1", files=1, size=1_000_000)
    has_sent, waits, may_go_on = threading.Event(), threading.Event(), threading.Event()
    world.closing.callback(may_go_on.set)

    def hold(request):
        if place.asks(request, "PUT", "objects/"):
            has_sent.set()
        is_step = place.asks(request, "LIST", "objects/") if step == 6 else place.asks(request, "PUT", "backups/")
        if is_step and has_sent.is_set() and not waits.is_set():
            waits.set()
            may_go_on.wait()
    place.liar.hook = hold
    slow = site.begin("backup", "run", *place.options, "--kind", kinds[0], "--json")
    eventually("the first backup waited", waits.is_set)
    site.back_up(*place.options, "--kind", kinds[1])
    may_go_on.set()
    if outcome:
        same(slow.end().json["kind"], outcome, "the kind is")
    else:
        slow.end("failure", says="shares objects")
    copies = [name for name in place.names("objects/") if 900_000 < len(place.read(name)) < 1_100_000]
    same(len(copies), 2 if outcome == "full" else 1, "the number of the model's copies is")
    backups = world.listed(place)
    same(len(backups), 2, "the number of backups is")
    for backup in backups:
        world.restores(place, site.state, backup)


def test_a_full_backup_that_a_sweep_has_ended_starts_again_with_its_own_copy(world):
    """An incremental backup overtakes it, and shares nothing with it. So the sweep takes the full one for dead."""
    site, place = world.site(), world.bucket()
    site.write("key")
    oldest = site.back_up(*place.options)["id"]
    site.publish("model@1", files=1, size=1_000_000)
    # The full one waits at its claim, and then at the second manifest that comes.
    gates, puts = {("needs/", 1): threading.Event(), ("backups/", 2): threading.Event()}, collections.Counter()
    for gate in gates.values():
        world.closing.callback(gate.set)

    def hold(request):
        for folder in ("needs/", "backups/"):
            if place.asks(request, "PUT", folder):
                puts[folder] += 1
                if gate := gates.get((folder, puts[folder])):
                    gate.wait()
    place.liar.hook = hold
    full = site.begin("backup", "run", *place.options, "--kind", "full", "--json")
    eventually("the full backup waited at its claim", lambda: puts["needs/"])
    incremental = site.back_up(*place.options)["id"]
    gates["needs/", 1].set()
    eventually("the full backup waited at its manifest", lambda: puts["backups/"] == 2)
    world("backup", "forget", oldest, *place.options)
    gates["backups/", 2].set()
    made = full.end().json["id"]
    expect(puts["needs/"] > 2, "the full backup has not started again")
    copies = [name for name in place.names("objects/") if 900_000 < len(place.read(name)) < 1_100_000]
    same(sorted(incremental in name for name in copies), [False, True], "that the copies are the incremental's is")
    world.restores(place, site.state, made)


def test_two_repositories_have_their_own_schedules_and_failures(world):
    """A run goes to both. If one is away, the other gets its backups, and the command fails."""
    # Two copies of the seed would be the same repository.
    site, near, far = world.site(), Folder(world.path("repository"), world.seed.key), world.bucket()
    site.publish("hub/model@1")
    site.adopt(near, "--archive-every", "1s", name="near")
    site.adopt(far, "--exclude", "hub/*", name="far")
    eventually("both had a backup", lambda: near.names("backups/") and far.names("backups/"))
    site("backup", "run")
    same([[each["exclude"] for each in world.catalog(place)["backups"]] for place in (near, far)],
         [[[]] * 2, [["hub/*"]] * 2], "the backups leave out")
    site("backup", "schedule", "set", "--every", "1h", status="failure", says="--repository")
    far.liar.hook = lambda request: "denied"
    site("backup", "run", status="failure", says="far")
    same(len(world.listed(near)), 3, "the number of near backups is")
    site.write("key")
    site.archived(near)
    world.restores(near, site.state)
    far.liar.hook = None
    site("backup", "schedule", "remove", "--repository", "far")
    site.back_up()
    same(len(world.listed(far)), 2, "the number of far backups is")


def test_only_an_administrator_decides_where_backups_go_and_when_they_end(world):
    """A reader may do nothing with backups. The role backup may make and check them, and not more."""
    site, place, elsewhere = world.site(), world.folder(), world.path("elsewhere")
    site.publish("model@1")
    site.adopt(place)
    old, _ = site.back_up()["id"], site.back_up()
    reading = [["run"], ["run", *place.options], ["list"], ["show", old], ["verify"], ["schedule", "show"],
               ["restore", "--data", world.path("restored")]]
    deciding = [["init", f"file://{elsewhere}", "--name", "mine"], ["forget", old], ["schedule", "set", "--every", "1h"],
                ["schedule", "resume"], ["schedule", "remove", "--repository", "main"],
                ["extract", "--model", "model", "--as", "mine"]]
    for role, allowed, refused in (("reader", [], reading + deciding), ("backup", reading, deciding)):
        token = site("access", "token", "create", role, "--role", role).output.decode().strip()
        for verb in refused:
            site("backup", *verb, status="failure", says="token", HOLDFAST_TOKEN=token)
        for verb in allowed:
            site("backup", *verb, HOLDFAST_TOKEN=token)
    expect(not elsewhere.exists() and len(world.listed(place)) == 4, "a refused command has changed something")


def test_a_sweep_deletes_nothing_of_others_in_the_folders_of_its_repository(world):
    """Another repository, a cluster's models or a person's file may lie there."""
    site, place = world.site(), world.bucket()
    site.adopt(place)
    first = site.back_up()["id"]
    site.back_up()
    others = {f"{place.prefix}{folder}/{name}": b"not ours"
              for folder in ("backups", "needs", "deleting", "proofs", "marks", "damaged", "objects", "feed", "probes")
              for name in ("repository", "chunks/a.b.c", "prod/backups/0123456789abcdef", "objects/a-b.1.8")}
    others |= {f"{place.prefix}{folder}/mine.tar": b"not ours" for folder in ("backups", "needs", "deleting", "damaged", "proofs")}
    others |= {f"{place.prefix}objects/{name}": b"not ours" for name in (
        "my-model.tar.001", "photos-1.2026.8", "db-2026122923300000.tar.001", "db-2026122923300000.1.8",
        f"{'0' * 32}-2026122923300000.tar.001")}
    others |= {f"{place.prefix}damaged/{name}": b"not ours" for name in ("my-model.tar.001", "objects_db-1.2.8")}
    place.liar.change(others)
    site("backup", "verify", "--level", "all")
    site("backup", "forget", first)
    site.back_up()
    same(sorted(others.keys() - place.liar.objects.keys()), [], "the sweeps have deleted")


def test_an_extract_that_leaves_a_version_alone_says_if_it_has_other_files(world):
    """A restored cluster may have used the number again."""
    site, place = world.site(), world.folder()
    site.adopt(place)
    site.publish("m@1")
    site.back_up()
    site.publish("other@1")
    site("backup", "extract", "--model", "m@1", "--as", "other@1", "--if-absent", says="OTHER files")
    expect("hasOtherFiles" not in site.json("backup", "extract", "--model", "m@1", "--if-absent"), "m@1 differs from itself")


def test_a_local_store_says_that_nothing_follows_its_schedule(world):
    local = ("--local", world.path("store"))
    world("key", "put", "key", "value", *local)
    world("backup", "init", world.path("repository").as_uri(), "--no-encryption", "--paused", *local)
    for words in (["resume"], ["show"], ["set", "--every", "1h"]):
        world("backup", "schedule", *words, *local, says="Only a running node follows the schedule")
