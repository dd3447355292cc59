"""A site with a bucket, as the tests of this folder see it."""

import contextlib

from conditions import seldom
from world import eventually, expect

MEGABYTE = 1_000_000
QUICK = {"bucketDelayMilliseconds": 200}


def cached(node):
    """The bytes of a node's chunk files."""
    total = 0
    for file in node.directory.glob("chunks/??/*"):
        with contextlib.suppress(FileNotFoundError):
            total += file.stat().st_size
    return total


def status(site):
    """Waits out an election, during which the command fails."""
    def ask():
        command = site.begin("bucket", "status", "--json").end(None)
        return command.status == 0 and command.json
    return eventually("the cluster had a leader", ask)["bucket"]


def stored(site):
    """Waits until nothing waits for the bucket, and returns the status."""
    return eventually("the bucket had everything", lambda: (now := status(site))["waitingBytes"] == 0 and now)


def within(site, limit):
    seldom("every cache was within its limit", lambda: all(cached(node) <= limit for node in site.nodes if node.runs))


def drop_cache(site, node):
    """Leaves the node only the bucket."""
    node.kill()
    for file in node.directory.glob("chunks/??/*"):
        file.unlink()
    site.start(node)
    site("cluster", "status", "--wait", "ready")


class Home:
    """A prefix in the liar's bucket that a site has set."""

    def __init__(self, site, liar=None, prefix="home"):
        self.liar, self.prefix = liar or site.world.liar(), prefix + "/"
        self.url = self.liar.url(prefix)
        eventually("the feature version rose", lambda: site.metric(site.nodes[0], "feature_version") >= 4)
        self.key = site.world.key_file(site.json("bucket", "set", self.url)["key"])

    @property
    def names(self): return sorted(name for name in list(self.liar.objects) if name.startswith(self.prefix + "chunks/"))

    def largest(self, count):
        return sorted(self.names, key=lambda name: len(self.liar.objects[name]))[-count:]

    def changes(self, since=0):
        """The puts and deletions so far."""
        return [each for each in self.liar.requests[since:]
                if each.method in ("PUT", "DELETE") and each.name.startswith(self.prefix)]

    def has_not_deleted(self, names):
        deleted = {name for each in self.changes() for name in each.names}
        expect(not deleted & set(names), f"{deleted & set(names)} were deleted")
