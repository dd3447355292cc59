"""A disk or a server goes back to an earlier state, and a copy forgets that it is one."""

import shutil

from conditions import condition, seldom
from doubles import copied, holding, new_repository, owner_of, reads_all_from_the_bucket, source, wake
from histories import UNNEEDED
from homes import EXTENSIBLE, QUICK, drop_cache, status
from node import Node
from ports import free_ports
from verdicts import is_named
from world import eventually, test


@test
def a_backup_from_before_a_disk_was_set_back_extends_the_grace_period(world):
    """The schedule is paused, so no backup compares the histories. The deletion reuses a revision below the backup."""
    site, home, names = owner_of(world, "m@1", settings=EXTENSIBLE)
    node, image = site.nodes[0], world.path("image")
    new_repository(site, "main")
    node.kill()
    shutil.copytree(node.directory, image, ignore=UNNEEDED)
    wake(site)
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


@test
def a_server_that_was_set_back_is_listed(world):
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


def erases_nothing(site, copy):
    copy.delete("m@1")
    copy("bucket", "check", says="m@1 is NOT erased")
    reads_all_from_the_bucket(wake(site))


@test
def a_copy_with_new_credentials_leaves_the_hold_of_its_stopped_original(world):
    """The take-over brings them, and makes the directory an original."""
    site, _, copy = cut_off_copy(world)
    copy("bucket", "take-over", AWS_SESSION_TOKEN="new")
    erases_nothing(site, copy)


@test
def a_copy_with_a_new_member_leaves_the_hold_of_its_stopped_original(world):
    """The member joins before the copy has reached the bucket, and its directory is no copy."""
    site, home, copy = cut_off_copy(world)
    new = Node(2, *free_ports(), world.path("new"))
    token = copy("access", "token", "create", "--join").output.decode().strip()
    new.start(copy.program, environment=copy.options["environment"],
              arguments=["--listen", new.endpoint, "--join", copy.nodes[0].endpoint, "--join-token", token])
    copy.nodes.append(new)
    eventually("the node had joined", lambda: [each["answers"] for each in status(copy)["nodes"]] == [True, True])
    home.liar.hook = None
    holding(copy, home)("bucket", "take-over")
    erases_nothing(site, copy)
