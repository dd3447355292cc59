"""Disks that another program has filled."""

from harness.checks import expect, same
from harness.conditions import condition, no_condition
from harness.full_disks import ballast, fill, with_fillable_disks
from harness.pairs import follow, pause_link
from harness.waits import eventually, seldom


def test_one_full_disk_costs_the_cluster_nothing(world):
    """A full leader hands over, and deleted versions stay. When a quorum is full they go, and aliases still move."""
    site = with_fillable_disks(world.site(3))
    site.publish("kept@1")
    site.publish("deleted@1")
    site("model", "delete", "deleted@1")
    site("cluster", "status", "--wait", "complete")
    first = site.leader()
    fill(site, first)
    seldom("another node led", lambda: site.status()["leader"] != first.number)
    site.write("key")
    expect("refused" not in site.condition("disk-full"), site.condition("disk-full"))
    # A node looks for room before it gives up a chunk.
    files = site.publish("new@1")
    eventually("the full node gave up a chunk", lambda: "could not store it" in first.log.read_text())
    same(site.pull("new@1", "--endpoint", first.endpoint), files, "through the full node, the files are")
    site("model", "undelete", "deleted@1")
    site("model", "delete", "deleted@1")
    fill(site, next(node for node in site.nodes if node not in (first, site.leader())))
    seldom("the deleted version went", lambda: not site.json("model", "list", "--deleted")["models"])
    condition(site, "quorum-disk-full")
    site("key", "put", "key", "other", status=1, says="full")
    site("model", "alias", "set", "kept", "prod", "1")


def test_a_full_standby_is_stuck_at_both_sites(world):
    """Its progress counts only what it has stored, and nobody advises deleting models."""
    primary, standby = world.site(), with_fillable_disks(world.site())
    follow(standby, primary)
    pause_link(standby)
    primary.publish("model@1")
    fill(standby, standby.nodes[0])
    standby("site", "resume")
    for site in (standby, primary):
        text = condition(site, "standby-stuck")
        expect("remove other files" in text and "delete" not in text, text)
    expect("delete" not in standby.condition("disk-full"), standby.condition("disk-full"))
    same(standby.json("site", "status")["copying"],
         {"model": "model@1", "bytes": 40_000, "fetchedBytes": 0}, "it copies")
    ballast(standby.nodes[0]).unlink()
    no_condition(primary, "standby-stuck")
    eventually("the standby had the model", lambda: "model@1" in standby.versions("--stale"))
