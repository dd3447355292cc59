"""A restore fills a new bucket."""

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
