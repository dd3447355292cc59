"""Judges the loss of a chunk by what the test has done and what the bucket has seen. It asks no cluster.

A cluster may lack a chunk only if all of this holds:

1. No copy is left on its disks, in its bucket, at its other site, or in its own backups.
2. It was not seen with the chunk, and acknowledged no push of it, after the last object went.
3. The test has destroyed that object. Or another cluster has deleted it, and both of these hold:
   a. When the deleter last listed the holds, this cluster had written none for a whole grace period.
   b. The deleter had freed a version with the chunk a grace period earlier, or was told to erase it. For a cluster
      from a backup without models that the deleter knew, the longer period counts.

All times are taken at the server or before a command begins, so a slow machine takes no excuse away.
"""

import collections
import hashlib
import subprocess
import time

from harness.homes import GRACE_SECONDS
from harness.places import unpack

from .doubles import source

GRACE_SECONDS_MAX = GRACE_SECONDS + 3
# `backups` are those that the cluster knew when it freed the chunks.
Freeing = collections.namedtuple("Freeing", "chunks seconds backups")


def chunks_in(directory): return {file.parent.name + file.name for file in directory.glob("chunks/??/*")}


class Life:
    """A cluster, and what the test has done with it."""

    def __init__(self, name, site, home, parent=None):
        self.name, self.site, self.home = name, site, home
        self.partner = None  # the other site
        self.is_standby = False
        self.origin = None  # the ID of the backup that it was restored from
        self.backups = []  # those that it has made
        self.freed = list(parent.freed) if parent else []
        self.checks = []  # the beginning and end of each `bucket check`
        self.seen = {}  # chunk → when it was last known to have it

    def __str__(self): return self.name

    @property
    def cached(self): return set().union(*(chunks_in(node.directory) for node in self.site.nodes))

    @property
    def versions(self): return self.site.written.models

    def has(self, chunks): self.seen |= dict.fromkeys(chunks, time.monotonic())

    def kill(self):
        for node in self.site.nodes:
            node.kill()


class Ledger:
    """Knows the chunk of every object, and who has removed it."""

    def __init__(self, liar):
        self.liar, self.lives = liar, []
        self.chunks = {}  # the keyed hash in an object's name → its chunk
        self.destroyed = set()  # the objects that the test has removed
        self.bodies, self.removed = {}, {}  # by the object's name; `removed` has the time
        change = liar.change

        def note(changes):
            self.bodies |= {name: body for name, body in changes.items() if body and "/chunks/" in name}
            self.removed |= {name: time.monotonic() for name, body in changes.items()
                             if body is None and name in liar.objects}
            change(changes)
        liar.change = note

    def chunk_of(self, home, name):
        stem = name.split(".")[0]
        if stem not in self.chunks:
            opened = subprocess.run(["age", "-d", "-i", home.key], input=self.bodies[name], capture_output=True,
                                    check=True)
            self.chunks[stem] = hashlib.sha256(unpack(opened.stdout)).hexdigest()
        return self.chunks[stem]

    def in_bucket(self, home): return {self.chunk_of(home, name) for name in home.names}

    def at_hand(self, life): return life.cached | self.in_bucket(life.home)

    def within_reach(self, life):
        """The chunks of rule 1."""
        sites = filter(None, (life, life.partner))
        saved = [] if life.is_standby else [each.chunks for each in life.backups]
        return set().union(*map(self.at_hand, sites), *saved)

    def destroy(self, home, chunk):
        with self.liar.lock:
            names = [name for name in home.names if self.chunk_of(home, name) == chunk]
            self.destroyed.update(names)
            self.liar.change(dict.fromkeys(names))

    def times(self, life, method):
        """When a cluster has put or listed holds."""
        return [each.seconds for each in list(self.liar.requests)
                if (each.source, each.method) == (source(life.site), method)
                and (each.name or each.prefix).startswith(life.home.prefix + "holds/")]

    def fault(self, life, chunk):
        """Why rules 2 and 3 do not excuse the loss of this chunk, or None if they do."""
        gone = [(seconds, name) for name, seconds in list(self.removed.items())
                if name.startswith(life.home.prefix + "chunks/") and self.chunk_of(life.home, name) == chunk]
        if not gone:
            return "the bucket has never had the chunk"
        when, name = max(gone)
        if life.seen.get(chunk, 0) > when:
            return "the cluster had the last copy, or has acknowledged a push without it"
        if name in self.destroyed:
            return None
        request = next(each for each in self.liar.requests if name in each.names)
        deleter = next(each for each in self.lives if source(each.site) == request.source)
        if deleter is life:
            return f"the cluster itself has deleted {name}"
        look = max((each for each in self.times(deleter, "LIST") if each < request.seconds), default=None)
        if look is None:
            return f"{deleter} has deleted {name}, and has not looked for other clusters"
        if any(look - GRACE_SECONDS < each < look for each in self.times(life, "PUT")):
            return f"{deleter} has deleted {name} in spite of a fresh hold"
        for freed in deleter.freed:
            grace = GRACE_SECONDS_MAX if life.origin in freed.backups else GRACE_SECONDS
            is_erased = any(freed.seconds < begin < when < end for begin, end in deleter.checks)
            if chunk in freed.chunks and (is_erased or freed.seconds + grace <= when):
                return None
        return f"{deleter} has deleted {name}, and had not freed it a grace period before"
