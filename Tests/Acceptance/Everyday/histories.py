"""One history never passes for another: recovered and copied clusters, changes of roles, and what 0.1.0 has mixed."""

import json
import pathlib
import shutil
import tarfile

from harness.checks import expect, same
from harness.copies import UNNEEDED, copy_of, move_to_new_disk, start
from harness.pairs import await_standby, follow, switch_over
from harness.places import Folder
from harness.sites import Site, State
from harness.times import moment, now
from harness.waits import eventually

QUICK = ("--archive-every", "1s")


def owners(world, place): return {backup["clusterID"] for backup in world.catalog(place)["backups"]}


def stays_apart(world, site, copy, place):
    """The copy writes nothing until it is told to, and then nothing chooses between it and the original."""
    listed, name = world.listed(place), owners(world, place)
    copy.write("who", "the copy")
    copy("backup", "run", status=2, says="resume")
    eventually("the copy warned", lambda: copy.condition("backup-stopped"))
    site.write("who", "the original")
    site.archived(place)
    same(world.listed(place), listed, "the backups are")
    world.restores(place, site.state)
    copy("backup", "schedule", "resume")
    own = copy.back_up()
    expect(own["clusterID"] not in name, "the copy has the name of the original")
    revision = site.write("later")
    eventually("the original had archived", lambda: any(
        each["clusterID"] in name and each["throughRevision"] >= revision for each in world.catalog(place)["ranges"]))
    world.refuses(place, says="Several clusters")
    world("backup", "verify", "--level", "drill", *place.options, status="failure", says="Several clusters")
    site("backup", "extract", "--keys", "who", *place.options, status="failure", says="Several clusters")
    world.restores(place, site.state, listed[-1], "--at", "latest")
    same(site.condition("backup-stopped"), None, "the original says")
    return own["clusterID"]


def test_a_recovered_site_has_its_own_name_also_with_a_new_standby(world):
    """A copy of a primary is recovered. Its name stays when it gets a standby, and that one goes on under it."""
    site, place = world.site(), world.folder()
    follow(world.site(), site)
    site.adopt(place, *QUICK)
    site.archived(place)
    node = copy_of(site)
    world("cluster", "recover", "--from-survivors", "--data", node.directory, "--listen", node.endpoint, "--yes")
    copy, standby = start(world, node, site), world.site()
    follow(standby, copy)
    name = stays_apart(world, site, copy, place)
    eventually("the standby had the key", lambda: (standby.nodes[0].directory / "backup-secrets").exists())
    switch_over(copy, standby)
    same(standby.back_up()["clusterID"], name, "after a switchover, the name is")


def test_a_name_that_a_recovered_cluster_uses_again_needs_the_id_of_a_backup(world):
    """The recovery has lost the first version of that name, which only a backup still has."""
    site, place = world.site(), world.folder()
    site.adopt(place)
    node = copy_of(site)
    files, lost = site.publish("twice@v"), site.back_up()["id"]
    site.kill_all()
    world("cluster", "recover", "--from-survivors", "--data", node.directory, "--listen", node.endpoint, "--yes")
    recovered = start(world, node, site)
    recovered("backup", "schedule", "resume")
    recovered.publish("twice@v")
    recovered.back_up()
    recovered("backup", "extract", "--model", "twice@v", status=2, says=lost)
    recovered("backup", "extract", lost, "--model", "twice@v", "--as", "rescued")
    expect(recovered.pull("rescued") == files, "the rescued version has the later files")


def test_a_copied_directory_has_its_own_name_and_a_moved_one_keeps_it(world):
    """Nothing is recovered, so the copy has the ID of the original."""
    site, place = world.site(), world.folder()
    site.adopt(place, *QUICK)
    site.archived(place)
    name, node = owners(world, place), site.nodes[0]
    stays_apart(world, site, start(world, copy_of(site), site), place)
    node.kill()
    node.directory = node.directory.rename(world.path("moved"))
    site.start(node)
    same({site.back_up()["clusterID"]}, name, "after a move, the name is")


def test_a_clone_of_the_disk_stops_when_the_repository_has_another_history(world):
    """Its directory does not tell that it is a copy. It has as many revisions as the original, but other ones."""
    site, place = world.site(), world.folder()
    site.adopt(place, *QUICK)
    site.archived(place)
    node = copy_of(site)
    (node.directory / "backup-origin").unlink()
    world("key", "put", "who", "the clone", "--local", node.directory)
    site.write("who", "the original")
    site.archived(place)
    listed, clone = world.listed(place), start(world, node, site)
    eventually("the clone warned", lambda: clone.condition("backup-stopped"))
    clone("backup", "run", status=2, says="copied")
    same(world.listed(place), listed, "the backups are")
    world.restores(place, site.state)


def expired_clone(world, meanwhile=lambda site: None):
    """A clone that is ahead of its original, and no longer has the hash of the revision that the original saved."""
    site, place = world.site(settings={"historyMilliseconds": "1s", "auditMilliseconds": "1s"}), world.folder()
    site.adopt(place, "--keep-moments", 0)
    site.back_up()
    site("backup", "schedule", "pause")
    node = copy_of(site)
    (node.directory / "backup-origin").unlink()
    node.start(world.program, arguments=["--listen", node.endpoint], environment=site.options["environment"])
    clone = Site(world, [node], site.token, **site.options)
    clone("backup", "verify")
    clone.publish("cloned@1")
    meanwhile(site)
    site.write("who", "the original")
    saved = site.back_up()
    site.kill_all()

    def has_expired():
        newest, events = clone.write("tick"), clone("audit", "--json", "--kind", "change").output.splitlines()
        oldest = min((json.loads(event).get("revision", newest) for event in events), default=newest)
        return oldest > saved["revision"] + 2
    eventually("the clone had expired that revision", has_expired)
    return clone, place, saved["id"]


def saved_copies(site, version):
    copies = site.json("model", "show", version)["copies"]["places"]
    return [copy["state"] for copy in copies if copy["kind"] == "backup"]


def test_a_clone_that_has_expired_its_history_still_stops(world):
    clone, place, _ = expired_clone(world)
    listed = world.listed(place)
    clone("backup", "run", status="failure")
    same(world.listed(place), listed, "the backups are")


def test_such_a_clone_also_stops_if_the_original_is_in_a_later_epoch(world):
    clone, place, _ = expired_clone(world, lambda site: site("site", "enroll"))
    listed = world.listed(place)
    clone("backup", "run", status="failure")
    same(world.listed(place), listed, "the backups are")
    clone.kill_all()
    world("backup", "run", "--local", clone.nodes[0].directory, *place.options)
    world.refuses(place, says="Several clusters")


def test_such_a_clone_in_a_later_epoch_keeps_the_last_backup_of_the_original(world):
    """It cannot tell that it is a clone, so that backup is no copy of its versions either."""
    clone, place, last = expired_clone(world)
    clone("site", "enroll")
    clone("backup", "verify")
    same(saved_copies(clone, "cloned@1"), ["lacking"], "the copies in backups are")
    clone("status", status=None, says="none yet")
    clone("backup", "schedule", "resume")
    replaced = clone.back_up()["id"]
    clone.write("later")
    clone.back_up()
    clone("backup", "verify", "--level", "drill")
    clone.back_up()
    expect(replaced not in world.listed(place), "the retention has removed nothing")
    expect(last in world.listed(place), "the last backup of the original is gone")


def test_a_clone_that_is_behind_stops_although_it_is_in_a_later_epoch(world):
    """If a client backs it up all the same, no restore chooses between the two."""
    site, place = world.site(), world.folder()
    site.adopt(place)
    site.back_up()
    site("backup", "schedule", "pause")
    node = copy_of(site)
    (node.directory / "backup-origin").unlink()
    for number in range(10):
        site.write(f"real-{number}")
    site.back_up()
    site.kill_all()
    world("site", "enroll", "--local", node.directory)
    world("backup", "run", "--local", node.directory, *place.options)
    world.refuses(place, says="a copy of the other")
    listed, clone = world.listed(place), start(world, node, site)
    clone("backup", "run", status="failure")
    same(world.listed(place), listed, "the backups are")


def test_an_old_primary_that_goes_on_does_not_count_the_backups_of_the_promoted_site(world):
    """The promoted site is lost after its first backup. There is no archive, because the schedule is paused."""
    old, new, place = world.site(), world.site(), world.folder()
    follow(new, old)
    old.adopt(place)
    old.back_up()
    await_standby(old, new)
    eventually("the standby had the key", lambda: (new.nodes[0].directory / "backup-secrets").exists())
    old.kill_all()
    new("site", "promote", "--force", "--accept-loss", "unknown", says="is now the primary")
    new("site", "promote", "--force", "--accept-loss", "unknown", says="Nothing has changed")
    new.back_up()
    new.kill_all()
    old.start_all()
    old.publish("later@1")
    old("backup", "verify")
    same(saved_copies(old, "later@1"), ["lacking"], "the copies in backups are")
    old.back_up()
    same(saved_copies(old, "later@1"), ["whole"], "the copies in backups are")
    world.refuses(place, says="the other one wrote last")


def test_a_second_restore_is_told_of_the_backups_of_the_first(world):
    """Both began with the original's backup, so neither continues the other."""
    site, place = world.site(), world.folder()
    site.adopt(place)
    original = site.back_up()["id"]
    site.kill_all()

    def restored():
        copy = Site.restore(world, place, original)
        copy("backup", "init", place.url, "--key", place.key, "--paused")
        return copy
    first = restored()
    first.publish("twice@v")
    lost = first.back_up()["id"]
    first.kill_all()
    second = restored()
    second.back_up()
    second("backup", "extract", "--model", "twice@v", status=3, says=lost)
    second.publish("twice@v")
    second.back_up()
    second("backup", "extract", "--model", "twice@v", status=2, says=lost)
    site.start_all()
    site("backup", "extract", "--model", "twice@v", status=3, says="Only another cluster")


def test_an_image_from_before_a_switchover_is_another_history(world):
    """No revision leaps between the two epochs. The image is first behind the new primary's backup, and then ahead."""
    old, new, place = world.site(), world.site(), world.folder()
    follow(new, old)
    old.adopt(place)
    old.back_up()
    await_standby(old, new)
    eventually("the standby had the key", lambda: (new.nodes[0].directory / "backup-secrets").exists())
    images = [copy_of(old), copy_of(old)]
    switch_over(old, new)
    new.publish("real@1")
    saved, listed = new.back_up()["revision"], world.listed(place)
    for site in (old, new):
        site.kill_all()
    for node, revision in zip(images, (0, saved), strict=True):
        (node.directory / "backup-origin").unlink()
        image = start(world, node, old)
        while revision and image.write("tick") <= revision:
            pass
        image("backup", "run", status="failure")
        same(world.listed(place), listed, "the backups are")
        image.kill_all()


def test_two_copies_that_only_a_client_backs_up_are_told_apart(world):
    """Their cluster knows no repository, so both have one name. The second backup contradicts the first."""
    place = world.folder()
    world("key", "put", "who", "nobody", "--local", "one")
    shutil.copytree(world.work / "one", world.work / "two", ignore=UNNEEDED)
    for store in ("one", "two", "two"):
        world("key", "put", "who", store, "--local", store)
    first, second = (world.json("backup", "run", "--local", store, *place.options)["id"] for store in ("one", "two"))
    world.refuses(place, says="a copy of the other")
    world("backup", "forget", first, *place.options, "--yes")
    same(world.restores(place, State({"who": "two"}, {}))["backup"]["id"], second, "the backup is")


def test_one_copied_member_does_not_stop_the_backups(world):
    """A node gets a new disk, and then leads."""
    site, place = world.site(3), world.folder()
    site.adopt(place)
    name, node = site.back_up()["clusterID"], site.nodes[0]
    move_to_new_disk(site, node)
    eventually("the node led", lambda: site("cluster", "transfer-leader", node.number, status=None).status == 0)
    same(site.back_up()["clusterID"], name, "the name is")


def test_changes_of_roles_leave_no_gap_and_a_forced_one_is_marked(world):
    """Every moment around site enroll and a switchover can be restored. What a promotion gave up has a warning."""
    first, second, place, moments = world.site(), world.site(), world.folder(), []
    first.adopt(place, "--archive-every", "1h")
    eventually("the first backup was made", lambda: world.listed(place))

    def tick(site):
        site.write("tick", str(len(moments)))
        moments.append((now(), site.state))
    tick(first)
    follow(second, first)
    tick(first)
    eventually("the standby had the key", lambda: (second.nodes[0].directory / "backup-secrets").exists())
    move_to_new_disk(second, second.nodes[0])
    eventually("the standby had its settings",
               lambda: b"holdfast_backup_sent" in second("node", "metrics", status=None).output)
    switch_over(first, second)
    tick(second)
    second("backup", "schedule", "set", *QUICK)
    second.archived(place)
    same(len(world.catalog(place)["ranges"]), 1, "the number of ranges is")
    for time, state in moments:
        same(world.restores(place, state, "--at", moment(time)).get("warning"), None, "the warning is")

    kept = second.state
    eventually("the standby had everything", lambda: first.keys("--stale") == kept.keys)
    first.nodes[0].kill()
    revision, time = second.write("lost"), now()
    files, saved = second.publish("twice@v"), second.back_up()
    lost = saved["id"]
    second.archived(place)
    second.nodes[0].kill()
    first.start(first.nodes[0])
    first("site", "promote", "--force", "--accept-loss", "unknown")
    first.back_up()
    catalog = world.catalog(place)
    # The push may have started a backup of its own.
    undone = [each["id"] for each in catalog["backups"] if revision <= each["revision"] <= saved["revision"]]
    same([each["id"] for each in catalog["backups"] if each.get("isGivenUp")], undone, "given up are")
    same([each.get("givenUpFromRevision") for each in catalog["ranges"]], [revision, None], "the losses begin at")
    first("backup", "list", says=f"backup extract {lost} --revision {saved['revision']}")
    for options in ([lost, "--revision", saved["revision"]], ["--at", moment(time)]):
        first("backup", "extract", "--keys", "lost", "--dry-run", *options, says="given up")
    expect("given up" in world.restores(place, second.state, lost)["warning"], "the restore has no warning")
    same(world.restores(place, kept).get("warning"), None, "the warning is")
    first.publish("twice@v")
    first.back_up()
    first("backup", "extract", "--model", "twice@v", "--as", "rescued", status=2, says=lost)
    first("backup", "extract", lost, "--model", "twice@v", "--as", "rescued")
    expect(first.pull("rescued") == files, "the rescued version has the files of the new primary")


def test_repositories_that_the_first_release_has_mixed_are_recognised(world):
    """29448e9 wrote them. A recovered copy of a primary used one, and a plain copy of a cluster the other."""
    with tarfile.open(pathlib.Path(__file__).with_name("mixed-by-29448e9.tar.xz")) as archive:
        archive.extractall(world.work)
    recovered, copied = (Folder(world.work / name, None) for name in ("recovered", "copied"))
    same(len(owners(world, recovered)), 2, "the number of clusters is")
    for place in (recovered, copied):
        world.refuses(place, says="Several clusters")
        world("backup", "verify", "--level", "drill", *place.options, status="failure", says="Several clusters")
    original, copy = world.listed(recovered)
    for backup, keys in ((original, {"state": "new", "later": "yes"}), (copy, {"state": "old"})):
        world("backup", "restore", backup, "--at", "latest", "--data", backup, *recovered.options)
        same(world.keys("--local", backup), keys, "the keys are")


def test_a_restore_keeps_the_first_administrator_unless_it_was_revoked(world):
    """The old token works once it is converted. Its revocation makes no revision, so it starts a backup."""
    site, place, old = world.site(), world.folder(), world.path("token")
    site.adopt(place, *QUICK)
    site.archived(place)
    old.write_text(site.token)

    def whoami(**expected):
        copy = Site.restore(world, place)
        converted = world("access", "token", "convert", copy.nodes[0].directory / "ca.pem", "--token-file", old)
        copy("access", "whoami", HOLDFAST_TOKEN=converted.output.decode().strip(), **expected)
        copy.nodes[0].kill()
    whoami(says="admin")
    site.token = site("access", "token", "create", "other", "--role", "administrator").output.decode().strip()
    site("access", "token", "revoke", "admin")
    eventually("a backup followed", lambda: len(world.listed(place)) > 1)
    whoami(status="failure", says="revoked")


def test_a_restore_that_lacks_a_push_names_the_last_whole_moment(world):
    """It also says how to mend the cluster that --allow-missing makes."""
    site, place = world.site(), world.bucket()
    site.adopt(place, *QUICK)
    site.archived(place)
    revision, state = site.write("key"), site.state
    place.liar.hook = lambda request: "denied" if place.asks(request, "PUT", "objects/") else None
    site.publish("late@1")
    pushed = now()
    eventually("the archive had the push", lambda: world.catalog(place)["ranges"][0]["keysUntilMilliseconds"] > pushed)
    site.nodes[0].kill()
    world.refuses(place, says=f"--revision {revision}")
    world.restores(place, state, "--revision", revision)
    world("backup", "restore", "--allow-missing", "--data", "lacking", *place.options,
          says="holdfast model delete late@1 --now")


def test_no_object_is_written_twice_and_a_quiet_cluster_writes_few_marks(world):
    """Old marks are removed. The cluster still restores the present moment."""
    site, place = world.site(), world.bucket()
    site.adopt(place, *QUICK)
    site.archived(place)

    def written(folder=""): return [each.name for each in list(place.liar.requests) if place.asks(each, "PUT", folder)]

    def is_slower():
        times = [int(name.split(".")[-1]) for name in written("marks/")]
        return len(times) > 5 and times[-1] - times[-2] > 1500
    eventually("the marks became fewer", is_slower)
    names = [name for name in written() if "/probes/" not in name]
    same(len(set(names)), len(names), "the number of different names is")
    expect(len(place.names("marks/")) <= 3, f"the marks are {place.names('marks/')}")
    time = now()
    eventually("the cluster had the moment",
               lambda: site.json("backup", "list")["ranges"][0]["keysUntilMilliseconds"] > time)
    world.restores(place, site.state, "--at", moment(time))
