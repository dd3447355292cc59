"""A version is freed before the archive has its list of chunks. A restore of its moment brings only its name."""

from harness.checks import same
from harness.folders import write_files
from harness.homes import EXTENSIBLE, QUICK, status, stored
from harness.waits import eventually, seldom

from .doubles import attached, names_only, new_repository, owner_of, reads_all_from_the_bucket, restored, wake


def restored_after_deletion(world, settings=QUICK, before=(), after=()):
    """The owner, its bucket, the objects of m@1, and a cluster of the moment before the deletion.

    The owner runs the commands `before` and `after` around that moment.
    """
    site, home = owner_of(world, settings=settings)
    place = names_only(site)
    site("backup", "schedule", "set", "--exclude", "*", "--verify-every", 0, "--drill-every", 0)
    names = home.store(site, "m@1")
    for words in before:
        site(*words)
    revision, state = site.write("key"), site.state
    for words in after:
        site(*words)
    site.delete("m@1")
    eventually("its objects were marked", lambda: status(site)["markedBytes"])
    eventually("its files were gone", lambda: not any(site.nodes[0].directory.glob("chunks/??/*")))
    site("backup", "schedule", "resume")
    site.archived(place)
    return site, home, names, restored(world, place, state, "--revision", revision, settings=settings)


def test_the_restored_cluster_holds_it_and_reads_it_from_the_bucket(world):
    site, home, names, copy = restored_after_deletion(world)
    attached(copy, home)
    site.erase(status=1, says="Another cluster holds it")
    home.has_not_deleted(names)
    same(copy.pull("m@1"), copy.state.models["m@1"], "the version has")
    copy("cluster", "status", "--wait", "complete")


def test_without_the_bucket_it_counts_as_lost_until_a_push_repairs_it(world):
    site, home, names, copy = restored_after_deletion(world)
    node = copy.nodes[0]
    site.kill_all()
    home.liar.change(dict.fromkeys(names))
    wake(copy)
    eventually("the status named it", lambda: "m@1" in copy("status", status=None).text)
    copy("cluster", "status", "--wait", "complete", "--timeout", 2, status="failure")
    node.kill()
    world("cluster", "recover", "--from-survivors", "--data", node.directory, "--listen", node.endpoint, "--yes",
          says="m@1")
    attached(copy, home)("bucket", "take-over")
    copy("model", "push", "m@1", write_files(copy.path("model"), copy.state.models["m@1"]))
    copy("cluster", "status", "--wait", "complete")
    stored(copy)
    reads_all_from_the_bucket(copy)


def test_it_is_repaired_while_it_is_deleted(world):
    _, home, _, copy = restored_after_deletion(world, before=[("model", "delete", "m@1")])
    attached(copy, home)("model", "undelete", "m@1")
    same(copy.pull("m@1"), copy.state.models["m@1"], "the version has")


def test_a_later_backup_gives_it_its_list_and_its_bytes(world):
    full_backup = [("backup", "schedule", "set", "--exclude", ""), ("backup", "run")]
    *_, copy = restored_after_deletion(world, after=full_backup)
    wake(copy)("cluster", "status", "--wait", "complete")
    same(copy.pull("m@1"), copy.state.models["m@1"], "the version has")
    new_repository(copy, "next")
    copy("backup", "run", "--repository", "next")


def test_a_purge_spares_it_while_one_of_its_objects_is_archived(world):
    site, home, names, copy = restored_after_deletion(world, EXTENSIBLE)
    site.kill_all()
    home.liar.archived |= set(home.largest(1))
    attached(copy, home)("bucket", "take-over")
    seldom("the holds had ended", lambda: not status(copy)["holds"])
    copy("bucket", "purge", "--yes")
    home.has_not_deleted(names)
    home.liar.archived.clear()
    copy("bucket", "check")
    same(copy.pull("m@1"), copy.state.models["m@1"], "the version has")


def test_a_backup_of_the_restored_cluster_is_incomplete(world):
    *_, copy = restored_after_deletion(world)
    new_repository(wake(copy), "next")
    copy("backup", "run", "--repository", "next", status=1, says="m@1")
