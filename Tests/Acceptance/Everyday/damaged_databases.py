"""A block of a node's database is corrupted, and no read has noticed it."""

import os

from harness.checks import expect
from harness.node import stop
from harness.waits import eventually


def settled_table(node):
    """The largest table file, or None during a compaction. Its output is empty at first, and then a second copy."""
    try:
        sizes = {path: path.stat().st_size for path in node.directory.glob("rows/*.sst")}
    except FileNotFoundError:
        return None
    return max(sizes, key=sizes.get) if all(sizes.values()) and sum(sizes.values()) < 480_000 else None


def corrupt_database(site, node):
    """The restart moves the keys into a table file. Only their values lie in its middle."""
    for number in range(8):
        site.write(f"key-{number}", os.urandom(20_000).hex())
    eventually("the node had the keys", lambda: site.keys("--stale", "--endpoint", node.endpoint) == site.state.keys)
    stop([node], 60)
    site.start(node)
    eventually("the node led", lambda: site("cluster", "transfer-leader", node.number, status=None).status == 0)
    # RocksDB rewrites the 320 kB of values after the start, and damage to the old file would go with that file.
    table = eventually("the compaction had ended", lambda: settled_table(node))
    with table.open("r+b") as file:
        file.seek(table.stat().st_size // 2)
        file.write(os.urandom(16))


def test_a_snapshot_and_a_scrub_fail_if_the_only_database_is_damaged(world):
    site, file = world.site(), world.path("snapshot")
    corrupt_database(site, site.nodes[0])
    site("snapshot", "save", file, status="failure", says="holdfast cluster scrub")
    expect(not file.exists(), "the snapshot was saved")
    site("cluster", "scrub", "--timeout", 5, status=69)
    site("status", status=2, says="It does not work")


def test_a_leader_with_a_damaged_database_leaves_the_backup_to_another(world):
    site, place = world.site(3), world.folder()
    site.adopt(place)
    corrupt_database(site, site.nodes[0])
    eventually("a backup was made", lambda: site("backup", "run", status=None).status == 0)
    world.restores(place, site.state)
