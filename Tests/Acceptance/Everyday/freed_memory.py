"""A node gives the memory that it has freed back to the system."""

import contextlib
import os
import pathlib
import re

from harness.checks import expect
from harness.waits import until


def test_a_node_shrinks_after_a_crowd_has_left(world):
    """A few clients stay. So the free memory lies between used blocks, where malloc would keep it."""
    site = world.site()
    node = site.nodes[0]
    before = node.memory_bytes("RssAnon")
    with contextlib.ExitStack() as staying:
        with contextlib.ExitStack() as leaving:
            for number in range(800):
                (leaving if number % 40 < 39 else staying).enter_context(site.connect(node))
            growth = node.memory_bytes("RssAnon") - before
        until("the node gave half of it back", lambda: node.memory_bytes("RssAnon") < before + growth / 2, 60)


def heaps_of(node):
    """glibc aligns each heap but the first to 64 MiB."""
    maps = pathlib.Path(f"/proc/{node.process.pid}/maps").read_text()
    return 1 + sum(int(start, 16) % (64 << 20) == 0 for start in re.findall(r"(?m)^(\w+)-\w+ rw-p ", maps))


def test_a_node_has_few_heaps_unless_its_operator_wants_more(world):
    """The threads that start before the node may have heaps of their own."""
    limit = len(os.sched_getaffinity(0)) + 4
    few, many = (heaps_of(world.site(environment=each).nodes[0]) for each in ({}, {"MALLOC_ARENA_MAX": "999"}))
    expect(few <= limit < many, f"the nodes have {few} and {many} heaps, and the limit is {limit}")
