"""A member that has missed a change confirms nothing from its old state."""

import signal
import types

from harness.checks import expect, same
from harness.links import Link
from harness.ports import free_ports
from harness.sites import Site
from harness.waits import eventually, until

from .long_chains import authority
from .second_clusters import BRIEF, Pods


def with_a_learner(world):
    """Returns three voters, the address of learner 4, and a function that cuts node 3 off from the other members."""
    site = Site(world)
    site.work = world.path("site")
    outward, inward = Link(far=lambda: [each.process.pid for each in site.nodes[2:] if each.process]), Link()
    world.closing.callback(outward.close)
    world.closing.callback(inward.close)
    links = iter([outward, outward, inward])
    site.format(3, link=types.SimpleNamespace(to=lambda endpoint: next(links).to(endpoint)))
    first = authority(site)
    for node in reversed(site.nodes):
        site.start(node)
    site("cluster", "status", "--wait", "ready")
    until("every node had the cluster's own authority", lambda: all(
        (node.directory / "ca.pem").read_bytes() != first for node in site.nodes))
    address = f"127.0.0.1:{free_ports()[0]}"
    site("node", "format", "--data", site.path("learner"), "--id", 4, "--join", site.endpoints, "--listen", address)
    site("cluster", "add-learner", f"4={address}")

    def cut(): outward.delay = inward.delay = 1000
    return site, address, cut


def test_a_former_leader_confirms_no_change_of_the_members(world):
    """For all that it knows, each change is done already. The requests wait at its socket when it wakes up."""
    site, address, cut = with_a_learner(world)
    site("cluster", "transfer-leader", 3)
    former, others = site.nodes[2], ",".join(node.endpoint for node in site.nodes[:2])
    former.process.send_signal(signal.SIGSTOP)
    cut()
    for number in (4, 3):
        site("cluster", "remove", number, HOLDFAST_ENDPOINT=others)
    port = f":{int(former.endpoint.split(':')[1]):04X}"

    def connections():
        with open("/proc/net/tcp") as table:
            return {row[2] for row in map(str.split, table) if row[1].endswith(port)}
    before = connections()
    commands = [site.begin("cluster", *words, "--timeout", 5, HOLDFAST_ENDPOINT=former.endpoint)
                for words in (("add-learner", f"4={address}"), ("promote", 3), ("transfer-leader", 3))]
    until("the commands had dialled", lambda: len(connections() - before) >= len(commands))
    former.process.send_signal(signal.SIGCONT)
    for command in commands:
        expect(command.end(None).status, f"a removed node has said: {command.text}")
    site.kill_all()


def test_a_join_token_from_after_a_removal_names_the_new_authority(world):
    """The first endpoint is a follower that has missed the removal."""
    site, _, cut = with_a_learner(world)
    site("cluster", "transfer-leader", 1)
    leader, other, behind = (node.endpoint for node in site.nodes)

    def fingerprint(endpoints):
        """See "The form of a token" in WireProtocol.md."""
        return site("access", "token", "create", "--join", HOLDFAST_ENDPOINT=endpoints).output.strip()[-49:-6]
    old = fingerprint(leader)
    cut()
    site("cluster", "remove", 4, HOLDFAST_ENDPOINT=f"{leader},{other}")
    new = eventually("there was a new authority", lambda: (now := fingerprint(leader)) != old and now)
    same(fingerprint(f"{behind},{leader},{other}"), new, "the token's authority is")
    site.kill_all()


def test_an_empty_node_heeds_a_pause_that_the_only_running_member_has_missed(world):
    site = Pods(world, 3)
    behind, informed, lost = nodes = site.nodes
    site.found(nodes, nodes)
    site.await_voters(3)
    site.write("key")
    site("cluster", "transfer-leader", 2)
    behind.kill()
    site("automation", "pause")
    site.kill_all()
    site.start_again([behind], nodes)
    eventually("the member answered", lambda: site("automation", "status", status=None).status == 0)
    site.start_empty([lost], nodes, environment=BRIEF)
    until("the empty node gave up", lambda: lost.ended)
    expect("No leader answered" in (log := lost.log.read_text()) and "takes its place" not in log, log)
    lost.kill()
    site.start_again([informed], nodes)
    site.start_again([lost], nodes)
    eventually("the empty node refused", lambda: lost.ended and "automation is paused" in lost.log.read_text())
    lost.kill()
    site("automation", "resume")
    site.start_again([lost], nodes)
    site.expect_joins([lost])
