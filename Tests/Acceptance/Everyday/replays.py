"""After a crash, a node's rows are behind its log for a while. It must give nothing up because of those rows."""

import shutil
import time

from harness.copies import UNNEEDED
from harness.node import stop
from harness.waits import eventually
from harness.wire import text, u8, v

def slow_down_replay(site, seconds):
    """Logs transactions that count keys, and that take about so long to apply."""
    puts = b"".join(u8(1) + text(f"row/{number}") + text("") + v(0) for number in range(1000))
    site.command(u8(3) + v(0) + v(1000) + puts + v(0))
    counts = (u8(3) + u8(4) + u8(1) + text("row/") + v(0) + v(0)) * 100
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        site.command(u8(3) + v(0) + v(101) + counts + u8(1) + text("n") + text("x") + v(0) + v(0))

def test_a_snapshot_does_not_replace_writes_that_a_node_still_replays(world):
    """The others have lost those writes with an old disk, and have compacted their logs since."""
    site = world.site(3, settings={"absenceMilliseconds": 1})
    eventually("the feature version rose", lambda: site.status()["featureVersion"] >= 5)
    holder = site.nodes[site.status()["leader"] - 1]
    copied, away = others = [node for node in site.nodes if node is not holder]
    slow_down_replay(site, 2)
    stop(others, 30)
    old = shutil.copytree(copied.directory, site.path("old"), ignore=UNNEEDED)
    site.start(copied)
    site.write("lost")
    # This write saves the commit index of the one before it.
    site.write("later")
    holder.kill()
    stop([copied], 30)
    shutil.rmtree(copied.directory)
    old.rename(copied.directory)
    for node in others:
        site.start(node)
    # Into a later term than the holder's, so that the holder is sent a snapshot and does not win an election.
    for node in others * 4:
        site("cluster", "transfer-leader", node.number)
    reached = max(node.get("commit", 0) for node in site.status()["nodes"])

    def is_compacted():
        for _ in range(16):
            site.command(u8(1) + text("big") + text("0" * 500_000) + v(0))
        return all(site.metric(node, "log_compacted_index") > reached for node in others)
    eventually("the others had compacted their logs", is_compacted)
    site.start(holder)
    eventually("the holder listed its write", lambda: "lost" in site(
        "cluster", "orphans", "list", holder.number, status=None).text.split())


def test_a_node_that_may_be_behind_does_not_say_that_its_site_has_no_orphans(world):
    """An operator who reads that may erase the site. Without a quorum, a node cannot know how far behind it is."""
    site = world.site(3)
    site("site", "orphans", "list", says="no orphans")
    site.kill_all()
    site.start(site.nodes[0])
    site("site", "orphans", "list", "--timeout", 2, status="failure")
