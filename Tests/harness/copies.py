"""Copies of a node's directory."""

import shutil

from harness.node import Node
from harness.ports import free_ports
from harness.sites import Site

UNNEEDED = shutil.ignore_patterns("socket", "reserve")


def copy_of(site):
    """Copies the directory of a cluster of one node, which stops for that."""
    node, copy = site.nodes[0], Node(1, *free_ports(), site.path("copy"))
    node.kill()
    shutil.copytree(node.directory, copy.directory, ignore=UNNEEDED)
    site.start(node)
    return copy


def move_to_new_disk(site, node):
    node.kill()
    node.directory = shutil.copytree(node.directory, site.path("disk"), ignore=UNNEEDED)
    site.start(node)


def start(world, node, original):
    """Starts a copy, and returns its cluster."""
    node.start(world.program, arguments=["--listen", node.endpoint])
    site = Site(world, [node], original.token, original.state, **original.options)
    site("cluster", "status", "--wait", "ready")
    return site
