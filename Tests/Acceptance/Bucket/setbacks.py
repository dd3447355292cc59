"""A disk or a server goes back to an earlier state, and a copy forgets that it is one."""

import shutil
import threading

from harness.conditions import condition
from harness.copies import UNNEEDED
from harness.homes import EXTENSIBLE, QUICK, Home, drop_cache, status
from harness.node import Node
from harness.ports import free_ports
from harness.waits import eventually, seldom

from .doubles import (apart, copied, holding, new_repository, owner_of, reads_all_from_the_bucket, recovered, source,
                      wake)
from .verdicts import is_named


def outlasts_a_set_back(site, home, place):
    """The deletion reuses a revision below the backup. The schedule is paused, so nothing compares the histories."""
    names, node, image = home.store(site, "m@1"), site.nodes[0], site.path("image")
    site("backup", "list")
    node.kill()
    shutil.copytree(node.directory, image, ignore=UNNEEDED)
    wake(site).adopt(place)
    for number in range(8):
        site.write(f"k{number}")
    site.back_up("--exclude", "*")
    node.kill()
    for name in ("bucket-origin", "backup-origin"):
        (image / name).unlink()
    shutil.rmtree(node.directory)
    image.rename(node.directory)
    wake(site).delete("m@1")
    home.outlast_grace(site)
    home.outlast_grace(site)
    home.has_not_deleted(names)


def test_a_backup_from_before_a_disk_was_set_back_extends_the_grace_period(world):
    """The cluster writes the backups of that repository."""
    site, home = owner_of(world, settings=EXTENSIBLE)
    outlasts_a_set_back(site, home, new_repository(site, "main"))


def test_a_backup_from_before_a_set_back_counts_at_a_cluster_that_writes_none(world):
    """The image is that of a recovered cluster, which was allowed to write backups only afterwards."""
    site, home = owner_of(world, settings=EXTENSIBLE)
    place = new_repository(site, "main")
    site("backup", "schedule", "set", "--keep-moments", 0)
    site.nodes[0].kill()
    wake(recovered(site))("bucket", "take-over")
    outlasts_a_set_back(site, home, place)


def test_a_server_that_was_set_back_is_listed(world):
    """It shows a claim and a hold of this cluster, but lacks the newest version."""
    site, home, _ = owner_of(world, "old@1", settings=QUICK)
    holding(site, home)("bucket", "check")
    earlier = dict(home.liar.objects)
    home.store(site, "new@1")
    drop_cache(site, site.nodes[0])
    holding(site, home)("bucket", "check")
    home.liar.change(dict.fromkeys(list(home.liar.objects)) | earlier)
    seldom("the status named the version", lambda: is_named(site, "new@1"))


def cut_off_copy(world):
    """The original is stopped. The bucket refuses the copy's credentials, and the copy finds out what it is."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    holding(site, home).nodes[0].kill()
    copy = copied(site, QUICK)
    home.liar.hook = lambda each: "denied" if each.source == source(copy) and not each.token else None
    condition(wake(copy), "bucket-read-only")
    return site, home, copy


def add_member(site):
    new = Node(len(site.nodes) + 1, *free_ports(), site.path("new"))
    token = site("access", "token", "create", "--join").output.decode().strip()
    new.start(site.program, environment=site.options["environment"],
              arguments=["--listen", new.endpoint, "--join", site.nodes[0].endpoint, "--join-token", token])
    site.nodes.append(new)
    eventually("the node had joined", lambda: sum(each["answers"] for each in status(site)["nodes"]) == len(site.nodes))
    eventually("it had looked at its directory", (new.directory / "bucket-origin").exists)


def erases_nothing(site, copy):
    copy.delete("m@1")
    copy.erase(status=1, says="m@1 is NOT erased")
    reads_all_from_the_bucket(wake(site))


def test_a_copy_with_new_credentials_leaves_the_hold_of_its_stopped_original(world):
    """The take-over brings them, and makes the directory an original."""
    site, _, copy = cut_off_copy(world)
    copy("bucket", "take-over", AWS_SESSION_TOKEN="new")
    erases_nothing(site, copy)


def test_a_copy_with_a_new_member_leaves_the_hold_of_its_stopped_original(world):
    """The member joins before the copy has reached the bucket, and its directory is no copy."""
    site, home, copy = cut_off_copy(world)
    add_member(copy)
    home.liar.hook = None
    holding(copy, home)("bucket", "take-over")
    erases_nothing(site, copy)


def test_a_copy_of_three_voters_beside_a_silent_bucket_leaves_the_hold_of_its_original(world):
    """The bucket gives no answer until a node has joined the copy. The original is stopped meanwhile."""
    site, is_back = world.site(3, environment=apart(world, QUICK)), threading.Event()
    eventually("the feature version rose", lambda: site.status()["featureVersion"] >= 5)
    home = Home(site)
    names = home.store(site, "m@1")
    for node in site.nodes:
        node.kill()
        node.directory = shutil.copytree(node.directory, world.path("copy"), ignore=UNNEEDED)
    home.liar.hook = lambda each: is_back.wait(60) and None
    add_member(wake(site))
    is_back.set()
    holding(site, home)("bucket", "take-over")
    site.delete("m@1")
    site.erase(status=1, says="m@1 is NOT erased")
    home.has_not_deleted(names)
