"""The archive: every moment can be restored, and the recovery point is true."""

from harness.checks import expect, same
from harness.sites import Site
from harness.times import moment, now
from harness.waits import eventually


def history(world):
    """Writes beside a running schedule. Returns the repository, and (time, revision, state) after each write."""
    site, place, marks = world.site(), world.folder(), []
    site.adopt(place, "--archive-every", "1s")
    site.archived(place)

    def mark():
        marks.append((now(), site.json("cluster", "status")["revision"], site.state))
    for number in range(1, 3):
        site.write("key", f"before {number}")
        mark()
        site.publish(f"model@{number}", files=1)
        mark()
        site.write(f"key {number}")
        mark()
        site.archived(place)
    site("key", "delete", "key")
    del site.written.keys["key"]
    mark()
    site.delete("model@1")
    mark()
    site.archived(place)
    site.close()
    return place, marks


def test_every_moment_restores_with_its_models(world):
    """--at gives the state of that time, also between two backups. A time outside the range is refused."""
    place, marks = history(world)
    for time, revision, state in marks:
        same(world.restores(place, state, "--at", moment(time))["revision"], revision, f"the revision at {moment(time)} is")
    world.refuses(place, "--at", "2020-01-01 00:00:00", status=3, says="newer than that moment")
    world.refuses(place, "--at", moment(now()), status=3, says="does not have that moment")


def test_every_revision_restores_from_the_oldest_backup_too(world):
    """--revision gives the same hash from the nearest backup as from the first one, which has none of the models."""
    place, marks = history(world)
    first = world.listed(place)[0]
    for _, revision, state in marks:
        near = world.json("backup", "restore", "--revision", revision, "--data", world.path("near"), *place.options)
        far = world.restores(place, state, first, "--revision", revision)
        same((far["revision"], far["hash"]), (revision, near["hash"]), "the revision and the hash are")
    world.refuses(place, "--revision", marks[-1][1] + 1, status=3, says=f"--revision {marks[-1][1]}")


def test_a_model_that_lived_between_two_backups_is_restored_or_named(world):
    """A version is published and freed at once. A restore of that moment has its bytes, or it says that they are missing."""
    site, place = world.site(), world.folder()
    site.adopt(place, "--archive-every", "1h")
    eventually("the first backup was made", lambda: place.names("backups/"))
    site.publish("brief@1")
    time, state = now(), site.state
    site.delete("brief@1")
    site("backup", "schedule", "set", "--archive-every", "1s")
    site.archived(place)
    directory = world.path("restored")
    done = world("backup", "restore", "--at", moment(time), "--data", directory, *place.options, status=None)
    if done.status == 0:
        return world.holds(state, "--local", directory)
    expect("brief@1" in done.text and "--allow-missing" in done.text, done.text)
    result = world.restores(place, state, "--at", moment(time), "--allow-missing", lacking=["brief@1"])
    same(result["unsavedVersions"], ["brief@1"], "the restore misses")


def test_the_recovery_point_is_true_in_a_quiet_cluster_and_after_its_end(world):
    """It moves on without writes and with no new objects but marks. It stands still while the target is away."""
    site, place = world.site(), world.bucket()
    site.adopt(place, "--archive-every", "1s")
    site.archived(place)
    site.write("key", "archived")
    site.archived(place)
    names, quiet, state = place.names(), now(), site.state
    site.archived(place)
    same([name for name in place.names() if name not in names and not name.startswith(("deleting/", "marks/"))], [], "the new objects are")
    place.liar.hook = lambda request: "denied" if request.method == "PUT" else None
    blocked = now()
    site.write("key", "lost")
    eventually("the recovery point grew", lambda: site.metric(site.nodes[0], "backup_recovery_point_seconds") >= 3)
    site.close()
    place.liar.hook = None
    [reach] = world.catalog(place)["ranges"]
    expect(quiet < reach["keysUntilMilliseconds"] <= blocked, f"{reach} should end between {quiet} and {blocked}")
    world.restores(place, state, "--at", moment(reach["keysUntilMilliseconds"]))
    world.refuses(place, "--at", moment(reach["keysUntilMilliseconds"] + 1), status=3, says="does not have that moment")


def test_a_damaged_archive_says_how_far_it_leads(world):
    """A piece is missing or changed. No restore skips it, and the moments before it can still be restored."""
    site, place, states = world.site(), world.bucket(), {}
    site.adopt(place, "--archive-every", "1s")
    site.archived(place)
    for value in ("one", "two", "three"):
        revision = site.write("key", value)
        states[revision] = site.state
        site.archived(place)
    site.close()
    good = min(states)
    [piece] = [name for name in place.names("feed/") if f"/{good}-{good + 1}-" in name]
    changed, missing = place.copy(), place.copy()
    changed.write(piece, place.read(piece)[:-1] + bytes([place.read(piece)[-1] ^ 1]))
    world.refuses(changed, says=f"--revision {good}")
    world("backup", "verify", "--level", "all", *changed.options, status=1, says="archive")
    world.restores(changed, states[good], "--revision", good)
    missing.write(piece, None)
    world.refuses(missing, says="gap")
    same(world.restores(missing, states[good], "--allow-missing")["revision"], good, "the revision is")


def test_a_revocation_outlasts_a_restore_to_an_earlier_moment(world):
    """The repository may know it from a later backup, or only from the archive. Other tokens and the keys are as then."""
    site, place = world.site(), world.folder()
    site.adopt(place, "--archive-every", "1s")
    site("access", "role", "set", "team", "get,put=a*")
    for name in ("in-backup", "in-archive", "suspended", "kept"):
        site("access", "token", "create", name, "--role", "team")
    revision, state = site.write("a", "then"), site.state
    first = site.back_up()["id"]
    site("access", "token", "revoke", "in-backup")
    site.back_up()
    site.write("a", "later")
    site("access", "token", "revoke", "in-archive")
    site("access", "token", "suspend", "suspended")
    site("access", "role", "set", "team", "get=a*")
    site.archived(place)
    roles = site.json("access", "role", "list")
    site.close()
    for point in ([first], ["--revision", revision]):
        copy = Site.restore(world, place, *point)
        copy.holds(state)
        tokens = {each["name"]: each["state"] for each in copy.json("access", "token", "list")["tokens"]}
        same(tokens, {"admin": "active", "in-backup": "revoked", "in-archive": "revoked", "suspended": "suspended",
                      "kept": "active"}, "the tokens are")
        same(copy.json("access", "role", "list"), roles, "the roles are")
        copy("audit", "--verify")
        copy.close()
