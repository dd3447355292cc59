"""A late answer, or one about another history, is no good news."""

import contextlib
import shutil
import signal

from harness.checks import expect, same
from harness.copies import UNNEEDED
from harness.homes import QUICK, Home, drop_cache, stored
from harness.node import Node
from harness.pairs import await_standby, follow, pause_link
from harness.ports import free_ports
from harness.waits import eventually, seldom

from .doubles import copied, new_repository, wake
from .whereabouts import places, shows


@contextlib.contextmanager
def stalled(node):
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


def write_on_two(site):
    """Writes a key while one follower is away. Also returns an older image of the other follower's disk."""
    [leader] = [node for node in site.nodes if node.number == site.status()["leader"]]
    old, away = (node for node in site.nodes[:3] if node is not leader)
    old.kill()
    image = shutil.copytree(old.directory, site.world.path("image"), ignore=UNNEEDED)
    site.start(old)
    site("cluster", "status", "--wait", "complete")
    away.kill()
    site.write("acknowledged")
    return leader, old, away, image


def start_while_stalled(site, witness, *nodes):
    """The witness stalls for longer than an election takes."""
    with stalled(witness):
        for node in nodes:
            site.start(node)
        site("key", "put", "later", "x", "--timeout", 1, status=None, HOLDFAST_ENDPOINT=nodes[-1].endpoint)


def test_a_node_on_an_old_disk_waits_for_a_slow_member_before_it_votes(world):
    """Only that member has the write."""
    site = world.site(3)
    leader, old, away, image = write_on_two(site)
    old.kill()
    old.directory = image
    start_while_stalled(site, leader, old, away)
    site("key", "get", "acknowledged", HOLDFAST_ENDPOINT=away.endpoint)


def test_a_node_on_an_old_disk_waits_for_a_slow_spare_too(world):
    """Only the spare remembers the write, so nobody can be elected before the leader is back."""
    site, spare = world.site(3), Node(4, *free_ports(), world.path("spare"))
    token = site("access", "token", "create", "--join").output.decode().strip()
    spare.start(site.program, arguments=["--spare", "--join", site.nodes[0].endpoint, "--join-token", token,
                                         "--listen", spare.endpoint])
    site.nodes.append(spare)
    eventually("the spare had joined", lambda: [each["complete"] for each in site.status()["nodes"]] == [True] * 4)
    leader, old, away, image = write_on_two(site)
    # The spare saves what it remembers once a second. The first change may be from before the write.
    memory = spare.directory / "remembered"
    eventually("the spare had saved what it remembers", memory.exists)
    for _ in range(2):
        before = memory.read_text()
        eventually("the spare knew more", lambda before=before: site.write("more") and memory.read_text() != before)
    old.kill()
    leader.kill()
    old.directory = image
    start_while_stalled(site, spare, old, away)
    site.start(leader)
    site("key", "get", "acknowledged", HOLDFAST_ENDPOINT=away.endpoint)


def test_a_node_on_an_old_disk_follows_no_deposed_leader(world):
    """The leader was paused, and the only member that knows its successor is slow."""
    site = world.site(3, settings={"electionMilliseconds": 2000})
    site.write("k", "first")
    site("cluster", "status", "--wait", "complete")
    leader = site.nodes[site.status()["leader"] - 1]
    old, witness = (node for node in site.nodes if node is not leader)
    with contextlib.ExitStack() as slow:
        with stalled(leader):
            # A new connection gets no answer, so no waiting message tells the leader of the new term.
            old.kill()
            witness.kill()
            site.start(witness)
            image = shutil.copytree(old.directory, world.path("image"), ignore=UNNEEDED)
            site.start(old)
            site("key", "put", "k", "acknowledged", "--timeout", 60, HOLDFAST_ENDPOINT=witness.endpoint)
            old.kill()
            old.directory = image
            slow.enter_context(stalled(witness))
            site.start(old)
        site("key", "put", "later", "x", "--timeout", 1, status="failure", HOLDFAST_ENDPOINT=leader.endpoint)
    same(site("key", "get", "k", "--timeout", 60).text, "acknowledged", "the value is")


def test_a_stalled_standby_hides_no_loss(world):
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


def test_a_copy_of_the_primary_does_not_count_the_standby_of_its_original(world):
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
    wake(copy)
    same(places(copy, "shared@1")["site"][0], "unknown", "before any write, the other site is")
    copy.publish("own@1")
    same(places(copy, "own@1")["site"][0], "unknown", "the other site is")
    expect("Everything works" not in copy("status", status=None).text, "the status counts the standby")


def test_a_paused_standby_does_not_count_what_the_primary_has_deleted(world):
    """It still lists the version."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    primary.publish("m@1")
    await_standby(primary, standby)

    def at_primary():
        copies = standby.json("model", "show", "m@1", "--stale")["copies"]["places"]
        return next(each["state"] for each in copies if each["kind"] == "site")
    seldom("the primary had looked", lambda: at_primary() == "whole")
    pause_link(standby)
    primary.delete("m@1")
    same(at_primary(), "unknown", "the other site is")


def test_the_primary_does_not_count_an_undeleted_version_that_the_standby_has_lost(world):
    """The standby still has it as deleted."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    primary.publish("m@1")
    primary("model", "delete", "m@1")
    await_standby(primary, standby)
    pause_link(standby)
    drop_cache(standby, standby.nodes[0])
    primary("model", "undelete", "m@1")
    seldom("the primary knew of the loss", lambda: places(primary, "m@1")["site"][0] == "lacking")


def test_a_copy_of_the_standby_does_not_take_over_in_a_switchover(world):
    """The copy polls the primary too, and sees the same grant."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    primary.write("before")
    await_standby(primary, standby)
    copy = wake(copied(standby))
    for turn, (giver, taker) in enumerate([(primary, standby), (standby, primary)] * 3):
        await_standby(giver, taker)
        if giver is primary:
            eventually("the copy followed", lambda: all(
                copy.json("site", "status")[field] == primary.json("site", "status")[field]
                for field in ("epoch", "revision")))
        giver("site", "switchover")
        same([site.json("site", "status")["role"] for site in (taker, copy)], ["primary", "standby"], "the roles are")
        taker.write(f"after{turn}")


def test_a_copy_of_an_idle_primary_does_not_count_the_standby(world):
    """The standby answers the copy, but never polls it."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    primary.publish("shared@1")
    await_standby(primary, standby)
    copy = wake(copied(primary))
    eventually("the copy had found out", lambda: "may be a copy" in (copy.condition("link-broken") or ""))


def test_a_former_primary_does_not_count_its_old_backups(world):
    """The new primary may forget them."""
    old, new = world.site(), world.site()
    follow(new, old)
    old.publish("m@1")
    new_repository(old, "main")
    old.back_up()

    def in_backup():
        copies = old.json("model", "show", "m@1", "--stale")["copies"]["places"]
        return next(each["state"] for each in copies if each["kind"] == "backup")
    eventually("the backup counted", lambda: in_backup() == "whole")
    await_standby(old, new)
    old("site", "switchover")
    eventually("the backup did not count", lambda: in_backup() == "unknown")


def test_a_standby_that_meets_another_history_has_no_recovery_point(world):
    """It is pointed at a copy of its primary, whose write is older than the original's last answer."""
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    await_standby(primary, standby)
    copy = wake(copied(primary))
    copy.write("of the copy")
    primary.write("of the original")
    await_standby(primary, standby)
    token = copy("site", "enroll").output.decode().strip()
    standby("site", "follow", "--primary", copy.nodes[0].endpoint, "--token", token)
    eventually("the standby had compared", lambda: standby.json("site", "status")["link"] == "diverged")
    standby("site", "promote", "--force", "--accept-loss", 3600, status="failure", says="unknown")
