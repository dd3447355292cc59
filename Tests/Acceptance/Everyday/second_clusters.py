"""Empty nodes with a secret join the cluster that they can find, and never found another beside it."""

import os

import pytest

from harness.checks import expect, same
from harness.node import Node
from harness.ports import free_ports
from harness.sites import Site
from harness.waits import eventually, until

FOUNDS, JOINS = "All first members are new", "has joined"


class Pods(Site):
    """Nodes that all have one secret. Their addresses have the order of their numbers."""

    def __init__(self, world, count):
        super().__init__(world, [Node(number, port, world.path("pod"))
                                 for number, port in enumerate(sorted(free_ports(count)), 1)])
        self.secret = world.path("secret")
        self.secret.write_text(os.urandom(32).hex())

    def start_empty(self, nodes, join, prefix=()):
        for node in nodes:
            node.kill()
            node.remove()
        for node in nodes:
            node.log.write_text("")
            node.start(self.program, prefix=prefix, arguments=[
                "--listen", node.endpoint, "--secret-file", self.secret, "--join",
                ",".join(each.endpoint for each in join)])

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
    """The third node waits for a wrong address. The first two see it, and found without it."""
    site = Pods(world, 6)
    founders, third, nobody = site.nodes[:2], site.nodes[2], site.nodes[5]
    site.start_empty([third], [third, nobody, site.nodes[4]])
    site.found(founders, [*founders, third])
    site.status()
    site.write("key")
    third.kill()
    site.start_empty(site.nodes[new], founders + site.nodes[new])
    site.expect_joins(site.nodes[new])
    site.holds(site.state)


def test_a_disk_that_is_lost_again_while_it_joins_is_replaced(world):
    """The killed process leaves a learner at its address, beside the voter that it was to replace."""
    site = Pods(world, 3)
    site.found(site.nodes, site.nodes)
    site.await_voters(3)
    site.publish("m@1")
    site("cluster", "transfer-leader", 1)
    last = site.nodes[2]
    site.start_empty([last], site.nodes, prefix=[
        "strace", "-f", "-o", "/dev/null", "-P", str(last.directory / "log"), "-e", "inject=/^mkdir:signal=KILL"])
    eventually("the process died while it formatted", lambda: last.ended)
    same([each["id"] for each in site.json("cluster", "members")["members"]], [1, 2, 3, 4], "the members are")
    site.start_empty([last], site.nodes)
    site.expect_joins([last])
    site.await_voters(3)
    site.holds(site.state)
