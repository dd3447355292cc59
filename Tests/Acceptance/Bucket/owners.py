"""A wrong guess about who owns the bucket loses no model, also after a grace period."""

import shutil
import signal
import threading

from harness.checks import expect, same
from harness.conditions import condition, no_condition
from harness.copies import UNNEEDED
from harness.homes import BRIEF, QUICK, Home, status, stored
from harness.node import Node
from harness.ports import free_ports
from harness.waits import eventually, seldom

from .doubles import (apart, asleep, attached, cloned, copied, fresh, holding, in_terminal, names_only, owner_of,
                      reads_all_from_the_bucket, recovered, restored, source, wake)


def takes_over(site, home):
    """Afterwards, the new owner has deleted all that it ever would by itself."""
    site("bucket", "take-over", "--key", home.key, says="owns")
    stored(site)
    site.erase(status=None)
    home.outlast_grace(site)


def test_two_restores_in_a_row_lose_nothing(world):
    """The second backup is that of a cluster which only read, and which stored its new version later."""
    site, home, _ = owner_of(world, "old@1")
    place = names_only(site)
    site.nodes[0].kill()
    second = attached(restored(world, place, site.state), home)
    second.publish("m@1")
    place = names_only(second, "second")
    second("bucket", "take-over", "--yes")
    stored(second)
    second.nodes[0].kill()
    third = wake(restored(world, place, second.state))
    takes_over(third, home)
    reads_all_from_the_bucket(third)


def test_a_take_over_at_a_practice_restore_asks_and_deletes_nothing(world):
    """The original runs on. It says that it only reads, and both know of each other until one has gone."""
    site, home, _ = owner_of(world, "m@1")
    place = world.folder()
    site.adopt(place)
    site.back_up()
    copy = attached(restored(world, place, site.state), home)
    home.store(site, "later@1")
    names = home.names
    ended, seen = in_terminal(copy, "no", "bucket", "take-over")
    expect(ended != 0 and "read" in seen and not status(copy)["isOwn"], f"status {ended} after a no: {seen}")
    same(in_terminal(copy, "yes", "bucket", "take-over")[0], 0, "the status after a yes is")
    condition(site, "bucket-read-only")
    for each in (site, copy):
        condition(each, "bucket-shared")
    copy.erase(status=None)
    home.outlast_grace(copy)
    home.has_not_deleted(names)
    reads_all_from_the_bucket(site)
    site.nodes[0].kill()
    no_condition(copy, "bucket-shared")


def test_a_survivor_that_has_missed_a_version_leaves_it_in_the_bucket(world):
    """Nobody holds the version and no row names it. A restore and an import still bring it back."""
    site, home, _ = owner_of(world, "old@1")
    survivor = copied(site)
    names = home.store(site, "m@1")
    place = names_only(site)
    site.nodes[0].kill()
    takes_over(wake(recovered(survivor)), home)
    home.has_not_deleted(names)
    attached(restored(world, place, site.state), home).holds(site.state)
    survivor("bucket", "import", home.url, "--key", home.key)
    survivor.holds(site.state)


def test_a_clone_erases_nothing_that_its_original_lists(world):
    """The original has stored nothing since, so both believe that they are the owner."""
    site, home, names = owner_of(world, "m@1")
    clone = cloned(site)
    holding(site, home)
    wake(clone).delete("m@1")
    clone.erase(status=None)
    for each in (site, clone):
        condition(each, "bucket-shared")
    takes_over(clone, home)
    home.has_not_deleted(names)
    reads_all_from_the_bucket(site)


def test_a_copy_with_a_new_member_erases_nothing_that_its_original_lists(world):
    """The copy cannot reach the bucket until a node has joined it, whose directory is no copy."""
    site, home, names = owner_of(world, "m@1")
    copy = copied(site)
    home.liar.hook = lambda request: "denied" if request.source == source(copy) else None
    token = wake(copy)("access", "token", "create", "--join").output.decode().strip()
    new = Node(2, *free_ports(), world.path("new"))
    new.start(copy.program, environment=copy.options["environment"],
              arguments=["--listen", new.endpoint, "--join", copy.nodes[0].endpoint, "--join-token", token])
    copy.nodes.append(new)
    eventually("the new node was a member", lambda: len(copy.status()["nodes"]) == 2)
    home.liar.hook = None
    holding(site, home)
    holding(copy, home).delete("m@1")
    no_condition(copy, "bucket-unavailable")
    copy.erase(status=None)
    takes_over(copy, home)
    home.has_not_deleted(names)
    reads_all_from_the_bucket(site)


def test_two_clusters_that_set_one_prefix_at_once_keep_their_models(world):
    """Both have found it empty. They take it from each other."""
    first, home = owner_of(world)
    first.nodes[0].kill()
    home.prefix, home.url = "both/", home.liar.url("both")
    sites, claiming = [fresh(world), fresh(world)], set()
    both = threading.Event()

    def meet(request):
        if request.method == "PUT" and request.name.startswith("both/owners/"):
            claiming.add(request.source)
            if len(claiming) == 2:
                both.set()
            both.wait(20)
    home.liar.hook = meet
    for command in [site.begin("bucket", "set", home.url, "--key", home.key) for site in sites]:
        command.end()
    seldom("one of them only read", lambda: sum(status(site)["isOwn"] for site in sites) == 1)
    loser, winner = sorted(sites, key=lambda site: status(site)["isOwn"])
    names = home.store(winner, "m@1")
    takes_over(loser, home)
    home.has_not_deleted(names)
    condition(winner, "bucket-read-only")
    reads_all_from_the_bucket(winner)


def test_a_restored_row_of_a_damaged_object_costs_no_sound_one(world):
    """The object was mended under another name after the backup."""
    site, home, names = owner_of(world, "m@1")
    place = names_only(site)
    [damaged] = home.largest(1)
    data = home.liar.objects[damaged]
    home.liar.change({damaged: data[:-1] + bytes([data[-1] ^ 1])})
    site("bucket", "check", "--all", status=None)
    eventually("the object was mended", lambda: set(home.names) - names and status(site)["badObjects"] == 0)
    site.nodes[0].kill()
    heir = wake(restored(world, place, site.state))
    takes_over(heir, home)
    reads_all_from_the_bucket(heir)


def test_a_leader_that_the_bucket_refuses_hands_over(world):
    """The two other nodes reach the bucket, and one of them stores the new version."""
    site = world.site(3, settings=QUICK)
    home, refused, environment = Home(site), site.nodes[0], apart(world, BRIEF)
    refused.kill()
    refused.start(site.program, environment=environment)
    site("cluster", "status", "--wait", "complete")
    site("cluster", "transfer-leader", refused.number)
    home.liar.hook = lambda request: (
        (403, "InvalidAccessKeyId") if request.source == environment["HOLDFAST_SOURCE"] else None)
    expect(home.store(site, "m@1"), "nothing was stored")


def test_a_take_over_ends_the_ownership_of_a_clone_that_has_not_written(world):
    """Until one of the two changes something, both are owners."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    site("bucket", "take-over", says="was the owner already")
    same(site.json("bucket", "take-over")["wasOwner"], True, "wasOwner is")
    clone = wake(cloned(site, QUICK))
    condition(site, "bucket-shared")
    site("bucket", "take-over")
    clone.publish("b@1")
    condition(clone, "bucket-read-only")
    home.store(site, "a@1")
    same(status(site)["isOwn"], True, "the cluster that took over owns the bucket")


def test_a_take_over_at_a_new_clone_ends_the_ownership_of_its_original(world):
    """The original has not renewed its hold since the image was made, so the clone knows that hold as its own."""
    site, home, _ = owner_of(world, "m@1", settings=QUICK)
    node = holding(site, home).nodes[0]
    image = Node(node.number, *free_ports(), site.path("copy"))
    node.process.send_signal(signal.SIGSTOP)
    shutil.copytree(node.directory, image.directory, ignore=UNNEEDED)
    (image.directory / "bucket-origin").unlink()
    wake(asleep(world, image, site.token, site.state, QUICK))("bucket", "take-over")
    node.process.send_signal(signal.SIGCONT)
    site.publish("a@1")
    condition(site, "bucket-read-only")
