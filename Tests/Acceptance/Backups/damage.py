"""Targets that lose, change, refuse or run full. A restore succeeds exactly, or it says what is missing."""

import itertools

import pytest

from harness.checks import expect, same
from harness.places import Bucket
from harness.waits import eventually


def flipped(data): return data[:-20] + bytes([data[-20] ^ 1]) + data[-19:]


def two_models(world):
    site, place = world.site(), world.bucket()
    site.write("key")
    site.publish("sound@1", files=1)
    return site, place, site.publish("hurt@1"), site.back_up(*place.options)


def test_a_damaged_model_is_named_and_the_next_backup_mends_it(world):
    """Wrong bytes, a missing, a cut or two swapped objects. The rest can be restored, and then the old backup is whole again."""
    site, base, files, backup = two_models(world)
    [first], [second] = base.holding(files["0.bin"]), base.holding(files["1.bin"])
    for level, changes in (
            ("all", {first: flipped(base.read(first))}), ("existence", {first: None}),
            ("existence", {first: base.read(first)[:9000]}), ("all", {first: base.read(second), second: base.read(first)})):
        place = base.copy()
        for name, data in changes.items():
            place.write(name, data)
        world.refuses(place, status=1, says="hurt@1")
        result = world.restores(place, site.state, "--allow-missing", lacking=["hurt@1"])
        same(result["damagedVersions"], ["hurt@1"], "the damaged versions are")
        world("backup", "verify", "--level", level, *place.options, status=1, says="hurt@1")
        same(world.catalog(place)["provenMilliseconds"], {}, "the proofs of a damaged backup are")
        site.back_up(*place.options)
        world("backup", "verify", "--level", "all", *place.options)
        world.restores(place, site.state, backup["id"])


def test_a_restore_warns_of_a_damaged_version_that_could_be_undeleted(world):
    site, place, files, _ = two_models(world)
    site("model", "delete", "hurt@1")
    site.back_up(*place.options)

    def warning(): return world.json("backup", "restore", "--data", world.path("restored"), *place.options).get("warning")

    same(warning(), None, "without damage, the warning is")
    [name] = place.holding(files["0.bin"])
    place.write(name, flipped(place.read(name)))
    expect("hurt@1" in (warning() or ""), "the restore does not name the version")


def test_no_object_can_be_changed_without_notice(world):
    """One bit changes in each small object in turn. The restore is exact, or it fails and says that something is damaged."""
    site, base, _, backup = two_models(world)
    for name in [name for name in base.names() if name == "repository" or name not in world.seed.objects]:
        place, directory = base.copy(), world.path("restored")
        place.write(name, flipped(base.read(name)))
        done = world("backup", "restore", "--data", directory, *place.options, status=None)
        if done.status == 0:
            world.holds(site.state, "--local", directory)
        else:
            says = any(word in done.text for word in ("damaged", "lacks parts", "cannot be read", "does not open"))
            expect(done.status > 0 and says and not (directory / "identity").exists(), f"with a changed {name}: {done.text}")
        world("backup", "verify", "--level", "all", *place.options, status="failure")
        place.drop()


def test_a_cut_or_moved_manifest_never_gives_an_older_state_in_silence(world):
    """The list names the damaged backup. The older one restores by its ID, and the damaged one can be forgotten."""
    site, base, _, old = two_models(world)
    state = site.state
    site.write("key", "newer")
    new = site.back_up(*base.options)["id"]
    manifest = base.read(f"backups/{new}")
    for data in (b"", manifest[:len(manifest) // 2], manifest[:-1], base.read(f"backups/{old['id']}")):
        place = base.copy()
        place.write(f"backups/{new}", data)
        same(world.json("backup", "list", *place.options, status=None)["unreadable"], [new], "the unreadable backups are")
        world.refuses(place, status=1, says=new)
        world("backup", "verify", "--level", "metadata", *place.options, status=1, says=new)
    world.restores(place, state, old["id"])
    world("backup", "forget", new, *place.options)
    world.restores(place, state)


def test_the_cluster_mends_damage_that_it_has_found(world):
    """A verification finds wrong bytes. The status warns, and the schedule makes a backup that ends the warning."""
    site, place = world.site(), world.folder()
    data = site.publish("model@1")["0.bin"]
    site.adopt(place)
    old = site.back_up()["id"]
    [name] = place.holding(data)
    place.write(name, flipped(place.read(name)))
    site("backup", "verify", "--level", "drill", status=1, says="model@1")
    site("backup", "verify", "--level", "all", status=1, says="model@1")
    eventually("the status warned", lambda: site.condition("backup-damaged"))
    site("backup", "schedule", "resume")
    eventually("the warning ended", lambda: not site.condition("backup-damaged"))
    world.restores(place, site.state, old)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_backup_does_not_reuse_an_object_that_a_repair_has_found_damaged(world, restarts):
    """The schedule is paused, so no verification follows the repair by itself. Markers are refused at first."""
    site, place = world.site(), world.bucket()
    files, node = site.publish("model@1"), site.nodes[0]
    site.adopt(place)
    site.back_up()
    [name] = place.holding(files["0.bin"])
    place.write(name, flipped(place.read(name)))
    place.liar.hook = lambda request: "denied" if place.asks(request, "PUT", "damaged/") else None
    next(file for file in node.directory.glob("chunks/??/*") if file.read_bytes() == files["0.bin"]).unlink()
    site("cluster", "scrub", status=69)
    eventually("a marker was refused", lambda: "is not marked yet" in node.log.read_text())
    site.publish("model@1", content=files)
    if restarts:
        place.liar.hook = None
        eventually("the object had a marker", lambda: place.names("damaged/"))
        node.kill()
        site.start(node)
    site.back_up()
    world.restores(place, site.state)


def test_a_full_target_fails_the_backup_and_can_be_freed(world):
    """The older backups restore. Forgetting one needs only a little room, and then the backup goes on."""
    site, place = world.site(), world.bucket()
    site.publish("big@1", files=10, size=100_000)
    old, state = site.back_up(*place.options)["id"], site.state
    site.delete("big@1")
    kept = site.back_up(*place.options)["id"]
    site.publish("next@1", files=10, size=100_000)

    def used(): return sum(map(len, list(place.liar.objects.values())))
    room = used() + 350_000

    def fill(request):
        """Uploads that are not stored yet count too. Otherwise several would find the same room."""
        with place.liar.lock:
            for name in promised.keys() & (place.liar.objects.keys() | set(request.names)):
                del promised[name]
            if request.method == "PUT":
                if used() + sum(promised.values()) + len(request.body) > room:
                    return "full"
                promised[request.name] = len(request.body)
        return None
    promised = {}
    place.liar.hook = fill
    site("backup", "run", *place.options, status="failure", says="full")
    same(world.listed(place), [old, kept], "the backups are")
    world.restores(place, state, old)
    world("backup", "forget", old, *place.options)
    site.back_up(*place.options)
    world.restores(place, site.state)


def test_a_target_without_a_free_byte_can_be_restored_and_freed(world):
    """The target takes no upload until something is deleted. A restore works, and forgetting a backup frees its space."""
    site, place = world.site(), world.bucket()
    site.publish("big@1", files=4, size=100_000)
    old, state = site.back_up(*place.options)["id"], site.state
    site.delete("big@1")
    site.back_up(*place.options)

    def used(): return sum(map(len, list(place.liar.objects.values())))
    room = used()
    place.liar.hook = lambda request: "full" if request.method == "PUT" and used() + len(request.body) >= room else None
    world.restores(place, state, old)
    world("backup", "forget", old, *place.options)
    expect(used() < room - 400_000, f"only {room - used()} bytes were freed")


def test_credentials_that_expire_halfway_are_replaced_by_init(world):
    """The backup fails, and the status says so. With new credentials it goes on where it was."""
    site, place, passing = world.site(), world.bucket(), iter(range(10))
    site.publish("model@1", files=20)
    site.adopt(place)
    liar = place.liar
    liar.hook = lambda request: "expired" if place.asks(request, "PUT", "objects/") and next(passing, None) is None else None
    site("backup", "run", status="failure", says="expired")
    eventually("the status warned", lambda: site.condition("backup-failed"))
    same(world.listed(place), [], "the backups are")
    liar.secret_key, liar.hook = "a-new-secret", None
    site("backup", "run", status="failure")
    world.environment["AWS_SECRET_ACCESS_KEY"] = liar.secret_key
    site("backup", "init", place.url)
    place.sends_only_what_is_missing(site.back_up)
    world.restores(place, site.state)
    eventually("the warning ended", lambda: not site.condition("backup-failed"))


def test_init_refuses_a_target_that_lies(world):
    """Listings that are old now and then, changed bytes or lost uploads. No repository comes of it."""
    world.use_whole_probe()
    site, liar = world.site(), world.liar()
    for method, fault, says in (("LIST", "stale", "does not list"), ("GET", "flip", "other bytes"), ("PUT", "lose", "does not list")):
        place, numbers = Bucket(liar, None, {}), itertools.count(1)
        liar.hook = lambda request: fault if place.asks(request, method, "probes/") and next(numbers) % 50 == 0 else None
        for options in ([], ["--standalone"]):
            site("backup", "init", place.url, *options, status="failure", says=says)
            same(place.names(), [], "the objects are")
    site("backup", "run", status=3, says="no repository")


def test_two_clusters_share_objects_and_forget_only_their_own_backups(world):
    """A shared model is stored once. It outlives the backups of the cluster that sent it. A restore asks which cluster is meant."""
    first, second, place = world.site(), world.site(), world.folder()
    files = first.publish("shared@1", size=500_000)
    second.publish("same@1", content=files)
    for site in (first, second):
        site.write("who", site.work.name)
        site.adopt(place)
    one, two = first.back_up()["id"], second.back_up()["id"]
    same(len(place.holding(files["0.bin"])), 1, "the number of copies is")
    second("backup", "forget", one, status=2, says="Another cluster")
    first.delete("shared@1")
    both = [site.begin("backup", "run", "--json") for site in (first, second)]
    newest = [command.end().json["id"] for command in both]
    first("backup", "schedule", "set", "--keep-moments", 0, "--keep-daily", 0, "--verify-every", 0, "--drill-every", 0, "--yes")
    first("backup", "schedule", "resume")
    last = first.back_up()["id"]
    same(world.listed(place), [two, newest[1], last], "the backups are")
    world.restores(place, second.state, two)
    world.restores(place, first.state, last)
    world.refuses(place, says="Several clusters")


def test_a_target_that_allows_no_deletion_takes_backups(world):
    """Init says so, and forget refuses. Backups, the archive, drills and restores work without a warning."""
    site, place = world.site(), world.bucket()
    place.liar.hook = lambda request: "denied" if request.method == "DELETE" else None
    site.publish("model@1")
    site("backup", "init", place.url, "--key", place.key, "--paused", says="refuses deletions")
    old = site.back_up()["id"]
    site.adopt(place, "--archive-every", "1s", "--keep-daily", 1)
    site.back_up()
    site("backup", "verify", "--level", "drill")
    for fault in ("denied", "deny-keys", "lose"):
        place.liar.hook = lambda request, fault=fault: fault if request.method == "DELETE" else None
        site("backup", "forget", old, status=2, says="no deletion")
    site.write("key")
    site.archived(place)
    same(site.condition("backup-failed"), None, "the warning is")
    expect(old in world.listed(place), "the backup is gone")
    world.restores(place, site.state)


def test_credentials_that_only_read_are_enough_for_a_restore(world):
    """The restore says that it had no claim. A verification works, and says that it left no proof."""
    site, place, _, _ = two_models(world)
    place.liar.hook = lambda request: "denied" if request.method in ("PUT", "DELETE") else None
    directory = world.path("restored")
    world("backup", "restore", "--data", directory, *place.options, says="took no write")
    world.holds(site.state, "--local", directory)
    world("backup", "verify", "--level", "drill", *place.options, says="did not take the proof")


def test_a_drill_also_proves_what_was_deleted_after_the_backup(world):
    """The restored copy does not need that model, but the backup is the only place that has it."""
    site, place = world.site(), world.folder()
    files = site.publish("hurt@1", files=1)
    site.adopt(place, "--archive-every", "1s")
    site.archived(place)
    [name] = place.holding(files["0.bin"])
    place.write(name, flipped(place.read(name)))
    site.delete("hurt@1")
    site.archived(place)
    world("backup", "verify", "--level", "drill", *place.options, status=1, says="hurt@1")


def test_an_archive_that_was_emptied_is_written_again(world):
    """Nobody has to list the repository for the leader to notice."""
    site, place = world.site(), world.folder()
    site.adopt(place, "--archive-every", "1s")
    site.archived(place)
    site.write("first")
    site.archived(place)
    for name in place.names("feed/"):
        place.write(name, None)
    site.write("second")
    site.archived(place)
    world.restores(place, site.state)


def test_a_slow_backup_steps_aside_for_the_schedule(world):
    """A caller's limit cannot keep a new model from being saved."""
    site, place = world.site(), world.folder()
    site.publish("old@1")
    site.adopt(place, "--archive-every", "1s")
    site.archived(place)
    claims = place.names("needs/")
    site.begin("backup", "run", "--kind", "full", "--limit-rate", 1)
    eventually("the slow backup was under way", lambda: place.names("needs/") != claims)
    site.publish("new@1")
    site.archived(place)
    world.restores(place, site.state)


def test_the_head_of_an_empty_repository_replaces_a_damaged_one(world):
    """Backup.md gives this step. The head has no part of any backup."""
    site, place, other = world.site(), world.folder(), world.path("other")
    site.publish("m@1")
    site.adopt(place)
    site.back_up()
    place.write("repository", flipped(place.read("repository")))
    world.refuses(place, says="damaged")
    world("backup", "init", f"file://{other}", "--standalone", "--key", place.key)
    place.write("repository", (other / "repository").read_bytes())
    world.restores(place, site.state)


def test_a_backup_mends_what_a_check_could_not_mark(world):
    site, place = world.site(), world.bucket()
    data = site.publish("model@1")["0.bin"]
    site.adopt(place)
    site.back_up()
    [name] = place.holding(data)
    place.write(name, flipped(place.read(name)))
    place.liar.hook = lambda request: "denied" if place.asks(request, "PUT", "damaged/") else None
    site("backup", "verify", "--level", "all", status=1, says="model@1")
    site.back_up()
    world.restores(place, site.state)


@pytest.mark.parametrize("history", ["unchecked", "drilled", "outdated marker", "outdated marker, missing"])
def test_forgetting_a_backup_keeps_the_only_good_copy(world, history):
    """A restore of the newer backup works, because it takes the older one's copy."""
    site, place = world.site(), world.folder()
    data = site.publish("model@1")["0.bin"]
    site.adopt(place)
    older, [good] = site.back_up()["id"], place.holding(data)
    site.back_up("--kind", "full")
    [bad] = set(place.holding(data)) - {good}
    if "outdated marker" in history:
        place.write(good, flipped(stored := place.read(good)))
        site("backup", "verify", "--level", "all")
        place.write(good, stored)
    place.write(bad, None if "missing" in history else flipped(place.read(bad)))
    if history == "drilled":
        site("backup", "verify", "--level", "drill")
        same(len(place.names("damaged/")), 1, "the markers are")
    world("backup", "forget", older, *place.options)
    world.restores(place, site.state)


def flip_bits(place, names):
    for name in names:
        data = bytearray(place.read(name))
        data[-20] ^= 1
        place.write(name, bytes(data))


def copies_of_the_model(place): return [name for name in place.names("objects/") if 290_000 < len(place.read(name)) < 310_000]


@pytest.mark.parametrize("lost", ["claim", "manifest", "list"])
@pytest.mark.parametrize("is_chunk_damaged", [False, True])
def test_a_full_backup_relies_on_nothing_of_a_damaged_backup(world, lost, is_chunk_damaged):
    """Without its manifest, a backup looks like an interrupted one. So its whole objects may be used again."""
    site, place = world.site(), world.bucket()
    site.publish("m@1", files=1, size=300_000)
    old = site.back_up(*place.options)["id"]
    chunks = copies_of_the_model(place)
    if lost == "claim":
        flip_bits(place, [f"needs/{old}"])
    elif lost == "manifest":
        place.write(f"backups/{old}", None)
    else:
        # Only the first backup claims the chunks themselves. The next one claims their list.
        site.write("key")
        site.back_up(*place.options)
        world("backup", "forget", old, *place.options)
        flip_bits(place, set(place.names("objects/")) - set(chunks))
    flip_bits(place, chunks * is_chunk_damaged)
    full = site.back_up(*place.options, "--kind", "full")
    same(len(copies_of_the_model(place)), 1 if lost == "manifest" and not is_chunk_damaged else 2, "the number of copies is")
    world.restores(place, site.state, full["id"])


@pytest.mark.parametrize("harm", ["lost", "flipped"])
def test_a_full_backup_does_not_use_the_copy_that_has_repaired_an_older_one(world, harm):
    """The backup that has sent this copy is forgotten, so no claim names it."""
    site, place = world.site(), world.bucket()
    site.publish("m@1", files=1, size=300_000)
    site.back_up(*place.options)
    chunk, = copies_of_the_model(place)
    if harm == "lost":
        place.write(chunk, None)
    else:
        flip_bits(place, [chunk])
    world("backup", "verify", "--level", "all", *place.options, status=1)
    world("backup", "forget", site.back_up(*place.options)["id"], *place.options, "--yes")
    repair, = set(copies_of_the_model(place)) - {chunk}
    full = site.back_up(*place.options, "--kind", "full")
    flip_bits(place, [repair])
    world.restores(place, site.state, full["id"])


def test_a_backup_with_a_damaged_manifest_is_forgotten_by_its_short_id(world):
    site, place = world.site(), world.bucket()
    site.write("key")
    old, new = (site.back_up(*place.options)["id"] for _ in range(2))
    flip_bits(place, [f"backups/{old}"])
    world("backup", "forget", old[:6], *place.options)
    same(place.names("backups/"), [f"backups/{new}"], "the manifests are")


@pytest.mark.parametrize("lost", ["needs", "backups"])
def test_a_differential_backup_relies_on_nothing_of_a_damaged_incremental_one(world, lost):
    site, place = world.site(), world.bucket()
    site.write("key")
    site.back_up(*place.options)
    site.publish("m@1", files=1, size=300_000)
    flip_bits(place, [f"{lost}/{site.back_up(*place.options)['id']}", *copies_of_the_model(place)])
    world.restores(place, site.state, site.back_up(*place.options, "--kind", "differential")["id"])


@pytest.mark.parametrize("lost", ["table", "manifest", "only manifest", "short ID"])
def test_one_verification_finds_the_damage_below_what_is_lost(world, lost):
    """So the next backup can be restored."""
    site, place = world.site(), world.bucket()
    site.write("key")
    if lost == "manifest":
        site.back_up(*place.options)
    site.publish("m@1", files=1, size=300_000)
    old = site.back_up(*place.options)["id"]
    flip_bits(place, place.names("objects/") if lost == "table" else [f"backups/{old}", *copies_of_the_model(place)])
    named = [old[:6]] * (lost == "short ID")
    world("backup", "verify", *named, "--level", "all", *place.options, status=1, says="damaged" * bool(named))
    world.restores(place, site.state, site.back_up(*place.options)["id"])


def test_a_leftover_that_cannot_be_read_does_not_stop_a_full_backup(world):
    site, place = world.site(), world.bucket()
    site.publish("m@1", files=1, size=300_000)
    place.write(f"backups/{site.back_up(*place.options)['id']}", None)
    leftover, = copies_of_the_model(place)
    place.liar.hook = lambda request: "denied" if place.asks(request, "GET", leftover) else None
    full = site.back_up(*place.options, "--kind", "full")
    place.liar.hook = None
    same(len(copies_of_the_model(place)), 2, "the number of copies is")
    world.restores(place, site.state, full["id"])


def test_a_forget_whose_sweep_fails_says_that_the_backup_is_gone(world):
    site, place = world.site(), world.bucket()
    site.write("key")
    old = site.back_up(*place.options)["id"]
    site.write("other")
    flip_bits(place, [f"needs/{site.back_up(*place.options)['id']}"])
    world("backup", "forget", old, *place.options, status=1, says=f"{old} is forgotten")
    expect(old not in world.listed(place), "the backup is still listed")
