"""Members that reach each other through proxies, so that none listens at the address by which the others know it."""

import contextlib

from harness.checks import expect
from harness.links import Link
from harness.sites import Site


def test_a_new_leader_behind_a_proxy_does_not_dial_itself(world):
    with contextlib.closing(Link()) as link:
        site = Site(world)
        site.format(3, link=link)
        site.start_all()
        for number in range(3):
            site.publish(f"m@{number}")
            site("cluster", "status", "--wait", "complete")
            site("cluster", "transfer-leader", site.leader().number % 3 + 1)
        site.publish("m@last")
        site("cluster", "status", "--wait", "complete")
        for node in site.nodes:
            expect("is not another member" not in node.log.read_text(), f"{node} has dialled itself")
