"""A site with a bucket, as a test sees it."""

import contextlib

from harness.checks import Broken, expect
from harness.waits import eventually, seldom

MEGABYTE = 1_000_000
# It names the usual grace periods, because a restored cluster would keep those of its origin.
QUICK = {"bucketDelayMilliseconds": 200, "bucketGraceMilliseconds": 7 * 86_400_000,
         "bucketGraceMillisecondsMax": 90 * 86_400_000}
# A running cluster must renew its hold within this time, also on a busy machine.
GRACE_SECONDS = 6
EXTENSIBLE = QUICK | {"bucketGraceMilliseconds": f"{GRACE_SECONDS}s"}
# With this, no backup keeps what a mistake would delete.
BRIEF = EXTENSIBLE | {"bucketGraceMillisecondsMax": f"{GRACE_SECONDS}s"}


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
    try:
        return eventually("the bucket had everything", lambda: (now := status(site))["waitingBytes"] == 0 and now)
    except Broken as broken:
        last = site.begin("bucket", "status", "--json").end(None).text
        raise Broken(f"{broken}: {last}") from None


def runs_out(site, *words, status, says):
    """Every attempt must fail. One that ends before the nodes have answered cannot name the cause."""
    eventually(f"the error had '{says}'", lambda: says in site(*words, "--timeout", 3, status=status).text)


def within(site, limit):
    def sizes(): return [cached(node) for node in site.nodes if node.runs]
    try:
        seldom("every cache was within its limit", lambda: all(size <= limit for size in sizes()))
    except Broken as error:
        raise Broken(f"{error}: the files have {sizes()} bytes, and the status is {status(site)}") from error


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
        """The puts and deletions so far, but for those of holds."""
        return [each for each in self.liar.requests[since:] if each.method in ("PUT", "DELETE") and any(
            name.startswith(self.prefix) and not name.startswith(self.prefix + "holds/")
            for name in each.names or [each.name])]

    def store(self, site, version, **options):
        """Pushes a version, waits until it is stored, and returns the names of the new objects."""
        before = set(self.names)
        site.publish(version, **options)
        stored(site)
        return set(self.names) - before

    def loses(self, names):
        """Waits until these objects are deleted, and returns when the first one was, by time.monotonic."""
        eventually("the objects were deleted", lambda: not set(names) & set(self.names))
        return min(each.seconds for each in self.changes() if set(names) & set(each.names))

    def outlast_grace(self, owner):
        """Frees a new version and waits for its deletion. What the owner has marked before was due by then."""
        version = f"passing{next(owner.world.numbers)}@1"
        names = self.store(owner, version, files=1)
        owner.delete(version)
        self.loses(names)

    def has_not_deleted(self, names):
        deleted = {name for each in self.changes() for name in each.names}
        expect(not deleted & set(names), f"{deleted & set(names)} were deleted")
