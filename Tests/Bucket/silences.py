"""A late answer, or one about another history, is no good news."""

import contextlib
import shutil
import signal

from conditions import seldom
from doubles import copied, wake
from histories import UNNEEDED
from homes import QUICK, Home, drop_cache, stored
from sites import follow
from weights import await_standby
from whereabouts import places, shows
from world import expect, same, test


@contextlib.contextmanager
def stalled(node):
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


@test
def a_node_on_an_old_disk_waits_for_a_slow_member_before_it_votes(world):
    """Only that member has the write. It stalls for longer than an election takes."""
    site = world.site(3)
    [witness] = [node for node in site.nodes if node.number == site.status()["leader"]]
    old, away = (node for node in site.nodes if node is not witness)
    old.kill()
    image = shutil.copytree(old.directory, world.path("image"), ignore=UNNEEDED)
    site.start(old)
    site("cluster", "status", "--wait", "complete")
    away.kill()
    site.write("acknowledged")
    old.kill()
    old.directory = image
    with stalled(witness):
        site.start(old)
        site.start(away)
        site("key", "put", "later", "x", "--timeout", 1, status=None, HOLDFAST_ENDPOINT=away.endpoint)
    site("key", "get", "acknowledged", HOLDFAST_ENDPOINT=away.endpoint)


@test
def a_stalled_standby_hides_no_loss(world):
    """The link has not noticed the stall yet."""
    primary, standby = world.site(), world.site(settings=QUICK)
    home = Home(standby)
    follow(standby, primary)
    primary.publish("m@1")
    await_standby(primary, standby)
    stored(standby)
    drop_cache(standby, standby.nodes[0])
    home.liar.hook = lambda request: "denied"
    standby("model", "pull", "m@1", world.path("pulled"), "--stale", "--timeout", 3, status="failure")
    shows(primary, "unavailableAtOtherSite", ["m@1"])
    with stalled(standby.nodes[0]):
        expect("Everything works" not in primary("status", status=None).text, "the status hides the loss")


@test
def a_copy_of_the_primary_does_not_count_the_standby_of_its_original(world):
    """The standby is ahead of the copy, in another history."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    primary.publish("shared@1")
    await_standby(primary, standby)
    copy = copied(primary)
    for number in range(3):
        primary.publish(f"other@{number + 1}")
    await_standby(primary, standby)
    seldom("the standby had looked", lambda: places(primary, "other@3")["site"][0] == "whole")
    wake(copy).publish("own@1")
    same(places(copy, "own@1")["site"][0], "unknown", "the other site is")
    expect("Everything works" not in copy("status", status=None).text, "the status counts the standby")
