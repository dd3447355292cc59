"""A restore fills a new bucket."""

import shutil

from harness.checks import expect
from harness.homes import QUICK, status, stored
from harness.node import Node
from harness.ports import free_ports

from .doubles import asleep, copied, fresh, wake


def ready_to_restore(world):
    """The server, the words of the restore, and a function that gives the restored cluster."""
    site, place, liar = fresh(world, QUICK), world.folder(), world.liar()
    site.publish("m@1")
    site.adopt(place)
    site.back_up()
    site.kill_all()
    node = Node(1, *free_ports(), world.path("restored"))
    words = ("backup", "restore", "--data", node.directory, "--listen", node.endpoint, "--bucket", liar.url("new"),
             "--bucket-key", place.key, *place.options)

    def cluster(): return asleep(world, node, (node.directory / "admin.token").read_text().strip(), site.state, QUICK)
    return liar, words, cluster


def test_a_copy_from_before_the_first_start_only_reads(world):
    _, words, cluster = ready_to_restore(world)
    world(*words)
    original = cluster()
    copy = wake(copied(original, QUICK))
    copy.delete("m@1")
    copy("bucket", "check", says="only reads")
    copy.kill_all()
    stored(wake(original))
    original.holds(original.state)
    expect(status(original)["isOwn"], "the original only reads")


def test_a_restore_fails_if_the_bucket_has_lost_an_object_meanwhile(world):
    liar, words, cluster = ready_to_restore(world)

    def lose_one(request):
        if request.method == "LIST":
            liar.change(dict.fromkeys([name for name in list(liar.objects) if "chunks/" in name][:1]))
    liar.hook = lose_one
    world(*words, status="failure", says="run this command again")
    liar.hook = None
    world(*words)
    site = wake(cluster())
    site.holds(site.state)


def test_the_bucket_and_its_key_are_enough_before_the_first_start(world):
    """A new owner's purge spares the versions, and its import finds them."""
    liar, words, cluster = ready_to_restore(world)
    world(*words)
    heir, access = fresh(world, QUICK), (liar.url("new"), "--key", words[words.index("--bucket-key") + 1])
    heir("bucket", "set", *access)
    heir("bucket", "take-over")
    heir("bucket", "purge", "--yes")
    heir("bucket", "import", *access)
    expect(heir.pull("m@1") == wake(cluster()).pull("m@1"), "the version has other bytes")


def test_only_one_copy_of_an_interrupted_restore_finishes(world):
    liar, words, cluster = ready_to_restore(world)
    liar.hook = lambda request: "denied" if request.method == "GET" and "versions/" in request.name else None
    world(*words, status="failure")
    liar.hook = None
    copy = shutil.copytree(words[3], world.path("copy"))
    world(*words)
    world(*words[:3], copy, *words[4:], status="failure", says="empty prefix")
    site = wake(cluster())
    stored(site)
    site("bucket", "check", "--all")
    site.holds(site.state)


def test_a_restore_removes_the_records_of_an_attempt_with_another_backup(world):
    site, place, liar = fresh(world, QUICK), world.folder(), world.liar()
    site.publish("m@1")
    site.adopt(place)
    site.back_up()
    older = world.listed(place)[0]
    site.publish("m@2")
    site.back_up()
    options = ("--data", world.path("restored"), "--listen", "127.0.0.1:7401", "--bucket", liar.url("new"),
               "--bucket-key", place.key, *place.options)
    liar.hook = lambda request: "denied" if "owners/0000000000000001" in request.name else None
    world("backup", "restore", *options, status="failure")
    assert sum("versions/" in name for name in liar.objects) == 2
    liar.hook = None
    world("backup", "restore", older, *options)
    assert fresh(world, QUICK).json("bucket", "import", liar.url("new"), "--key", place.key)["imported"] == ["m@1"]
