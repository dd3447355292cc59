"""A node gives the memory that it has freed back to the system."""

import contextlib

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
