"""Empty nodes with a secret join the cluster that they can find, and never found another beside it."""

import os

import pytest

from harness.checks import expect, same
from harness.node import Node, variables_of
from harness.ports import free_ports
from harness.sites import Site
from harness.waits import eventually, until

FOUNDS, JOINS = "All first members are new", "has joined"
BRIEF = variables_of({"timeoutMilliseconds": "3s"})


class Pods(Site):
    """Nodes that all have one secret. Their addresses have the order of their numbers."""

    def __init__(self, world, count):
        super().__init__(world, [Node(number, port, world.path("pod"))
                                 for number, port in enumerate(sorted(free_ports(count)), 1)])
        self.secret = world.path("secret")
        self.secret.write_text(os.urandom(32).hex())

    def start_again(self, nodes, join, **options):
        for node in nodes:
            node.log.write_text("")
            node.start(self.program, **options, arguments=[
                "--listen", node.endpoint, "--secret-file", self.secret, "--join",
                ",".join(each.endpoint for each in join)])

    def start_empty(self, nodes, join, **options):
        for node in nodes:
            node.kill()
            node.remove()
        self.start_again(nodes, join, **options)

    def found(self, nodes, join):
        self.start_empty(nodes, join)
        file = nodes[0].directory / "admin.token"
        self.token = eventually("it had a token", lambda: file.exists() and file.read_text().strip())

    def expect_joins(self, nodes):
        until("the empty nodes chose", lambda: all(
            node.ended or FOUNDS in node.log.read_text() or JOINS in node.log.read_text() for node in nodes), 60)
        for node in nodes:
            expect(JOINS in node.log.read_text(), f"{node} has not joined: {node.log.read_text()}")

    def await_voters(self, count):
        eventually(f"{count} nodes voted", lambda: [
            each["role"] in ("leader", "follower") for each in self.status()["nodes"]] == [True] * count)


def test_empty_first_members_join_the_later_members_that_dial_them(world):
    """As after scaling the StatefulSet, `join` names only three of seven."""
    site = Pods(world, 7)
    first, later = site.nodes[:3], site.nodes[3:]
    site.found(first, first)
    site.await_voters(3)
    same([FOUNDS in node.log.read_text() for node in first], [True] * 3, "that they have founded is")
    site.start_empty(later, first)
    site.await_voters(7)
    site.write("key")
    site("cluster", "transfer-leader", 7)
    site.start_empty(first, first)
    site.expect_joins(first)
    site.await_voters(7)
    site.holds(site.state)


@pytest.mark.parametrize("new", [slice(2, 5), slice(3, 4)], ids=["five", "another_third"])
def test_another_join_list_founds_nothing_beside_a_half_founded_cluster(world, new):
    """The third of the first members has never run."""
    site = Pods(world, 5)
    founders, members = site.nodes[:2], ",".join(f"{node.number}={node.endpoint}" for node in site.nodes[:3])
    for node in founders:
        world("node", "format", "--data", node.directory, "--id", node.number, "--cluster", "holdfast",
              "--members", members, "--secret-file", site.secret)
        node.start(world.program)
    site.token = (founders[0].directory / "admin.token").read_text().strip()
    site.status()
    site.write("key")
    site.start_empty(site.nodes[new], founders + site.nodes[new])
    site.expect_joins(site.nodes[new])
    site.holds(site.state)


def test_nodes_with_different_join_lists_wait_for_each_other(world):
    """Otherwise two and three of them could found at the same moment."""
    site = Pods(world, 5)
    site.start_empty(site.nodes[2:], site.nodes)
    eventually("the three waited", lambda: all("This node waits" in node.log.read_text() for node in site.nodes[2:]))
    site.start_empty(site.nodes[:2], site.nodes[:3])
    eventually("the first waited for the third alone",
               lambda: f"nodes={site.nodes[2].endpoint}\n" in site.nodes[0].log.read_text())
    site.found(site.nodes[:2], site.nodes)
    site.await_voters(5)
    same([each["id"] for each in site.status()["nodes"]], [1, 2, 3, 4, 5], "the members are")


def test_an_empty_node_remembers_the_call_of_a_later_member(world):
    """A pause makes it end before it joins, and a recovery begins by stopping the later members."""
    site = Pods(world, 5)
    first, later = site.nodes[:3], site.nodes[3:]
    site.found(first, first)
    site.start_empty(later, first)
    site.await_voters(5)
    site("automation", "pause", "--reason", "test")
    site.start_empty(first, first, environment=BRIEF)
    eventually("the empty nodes had given up", lambda: all(node.ended for node in first))
    site.kill_all()
    site.start_again(first, first, environment=BRIEF)
    eventually("they chose", lambda: all(node.ended or FOUNDS in node.log.read_text() for node in first))
    same([node.ended for node in first], [True] * 3, "that they have founded nothing is")
    site.kill_all()


def test_a_disk_that_is_lost_again_while_it_joins_is_replaced_five_times(world):
    """Each killed process leaves a learner at its address. Each removal shortens the life of all tokens."""
    site = Pods(world, 3)
    site.found(site.nodes, site.nodes)
    site.await_voters(3)
    site.publish("m@1")
    site("cluster", "transfer-leader", 1)
    last = site.nodes[2]
    for learner in (4, 5, 6, 7, 8, 9, 9):
        site.start_empty([last], site.nodes, prefix=[
            "strace", "-f", "-o", "/dev/null", "-P", str(last.directory / "log"), "-e", "inject=/^mkdir:signal=KILL"])
        eventually("the process ended", lambda: last.ended)
        same([each["id"] for each in site.json("cluster", "members")["members"]], [1, 2, 3, learner], "the members are")
    expect("cluster remove 9" in last.log.read_text(), last.log.read_text())
    site("cluster", "remove", 9)
    site.start_empty([last], site.nodes)
    site.expect_joins([last])
    site.await_voters(3)
    site.holds(site.state)
