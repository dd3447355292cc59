"""A name may mean something else on another machine, or nothing at all."""

import os
import shutil
import socket

import pytest

from harness.checks import expect, same
from harness.node import Node
from harness.pairs import await_site, await_standby, site_status
from harness.ports import free_ports
from harness.sites import Site
from harness.waits import eventually


def started(world, node, *arguments, prefix=()):
    """A new cluster of this one node."""
    node.start(world.program, arguments=arguments, prefix=prefix)
    site = Site(world, [node])
    eventually(f"{node} was ready", lambda: node.ended or "ready node=" in node.log.read_text())
    expect(node.runs, node.ended and node.last_words())
    site.token = (node.directory / "admin.token").read_text().strip()
    return site


def behind_a_load_balancer(world):
    """Its node calls itself by an address at which nobody answers, as a pod does outside its Kubernetes cluster."""
    port, closed = free_ports(2)
    return started(world, Node(1, port, world.path("pod")), "--listen", f"0.0.0.0:{port}", "--advertise",
                   f"127.0.0.1:{closed}")


def test_sites_keep_the_addresses_that_the_operator_gave(world):
    """`site follow` succeeds only if each site reaches the other. The addresses outlast polls and a switchover."""
    primary, standby = behind_a_load_balancer(world), behind_a_load_balancer(world)
    primary.publish("m@1")
    token = primary("site", "enroll").output.decode().strip()
    follow = ["site", "follow", "--primary", primary.endpoints, "--token", token]
    standby(*follow, status=2, says="The primary cannot reach the standby")
    same(site_status(standby)["role"], "alone", "after the refusal, the role is")
    standby(*follow, "--standby", standby.endpoints)
    await_standby(primary, standby)
    await_site(primary, "connected", lambda status: status["link"] == "connected")
    primary("site", "switchover")
    standby.written = primary.written
    standby.write("after", "the switchover")
    await_standby(standby, primary)
    standby.holds(standby.state)
    for site, other in ((primary, standby), (standby, primary)):
        same(site_status(site)["peer"], [other.endpoints], "the other site is at")


@pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("unshare"), reason="only root can mount another /etc/hosts")
def test_a_node_is_reachable_although_its_machine_takes_its_name_for_loopback(world):
    """Debian maps the machine's name to 127.0.1.1. The node advertises that name, and listens on all addresses."""
    hosts = world.work / "hosts"
    hosts.write_text("127.0.0.1 localhost\n127.0.1.1 hf1.example\n")
    prefix = ["unshare", "--mount", "sh", "-c", f'mount --bind {hosts} /etc/hosts && exec "$0" "$@"']
    for name, is_open in (("hf1.example", True), ("localhost", False)):
        (port,) = free_ports()
        site = started(world, Node(1, port, world.path("node")), "--listen", f"{name}:{port}", prefix=prefix)
        expect(f"endpoint={name}:{port}" in site.nodes[0].log.read_text(), "the node has not kept its name")
        with socket.socket() as other:
            same(other.connect_ex(("127.0.0.2", port)) == 0, is_open, f"{name} answers at another address:")
