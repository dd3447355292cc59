"""Clients, members, standbys and repositories of two releases move BF16 weights during a rolling upgrade."""

import contextlib
import os

import pytest

from harness.checks import expect, same
from harness.commands import Caller
from harness.folders import files_in
from harness.pairs import await_standby, follow
from harness.waits import eventually
from harness.weights import Weights
from harness.world import World

PACKED = {"HOLDFAST_CHUNK_FORM": "packed"}


class Client(Caller):
    """The program of `release` at a site."""

    def __init__(self, release, site): self.release, self.site, self.path = release, site, release.path

    def begin(self, *arguments):
        return self.release.begin(*arguments, HOLDFAST_TOKEN=self.site.token, HOLDFAST_ENDPOINT=self.site.endpoints)


def await_restart(site):
    """After a crash, a standby refuses the primary's tokens until it has applied its log again."""
    eventually("the site took its token", lambda: site.begin("cluster", "status").end(None).status != 77)
    site("cluster", "status", "--wait", "ready")


def await_features(site):
    """Waits until the cluster uses all that its nodes know, and returns that feature version."""
    def risen():
        status = site.status()
        return all(each.get("featureVersion") == status["featureVersion"] for each in status["nodes"]) and status
    return eventually("the feature version rose", risen)["featureVersion"]


class Upgrade:
    """Two sites and a repository, which the old release has made. Each release is a `World`."""

    def __init__(self, old, new):
        self.old, self.new, self.weights = old, new, Weights(new)
        self.primary, self.standby = old.site(3), old.site()
        follow(self.standby, self.primary)
        self.standby.token = self.primary.token
        self.pulled, self.pulled_by_old, self.followed = new.path("pulled"), new.path("pulled"), new.path("followed")
        self.source, self.repositories, self.backups = None, {}, []
        self.add_repository("old", old)

    def add_repository(self, name, release):
        url = f"file://{self.new.path('repository')}"
        key = Client(release, self.primary).json("backup", "init", url, "--name", name, "--paused")["key"]
        self.repositories[name] = ["--repository", url, "--key", self.new.key_file(key)]

    def restart(self, site, node, release):
        node.kill()
        node.start(release.program, environment=PACKED if release is self.new else None)
        await_restart(site)

    def exchange(self):
        """Each release pushes steps, and each takes over the directory that the other has filled."""
        old, new = self.old, self.new
        for pusher, reader in ((old, new), (new, new), (new, old)):
            self.source = self.weights.step().save()
            Client(pusher, self.primary)("model", "push", "m", self.source, "--keep", 3)
            await_standby(self.primary, self.standby)
            Client(reader, self.primary)("model", "pull", "m", self.pulled)
            Client(old, self.standby)("model", "pull", "m", self.pulled_by_old, "--stale")
            Client(reader, self.standby)("model", "follow", "m@latest", self.followed, "--once", "--stale")
            for directory in (self.pulled, self.pulled_by_old, self.followed / "current"):
                expect(files_in(directory) == files_in(self.source), f"{directory} has other bytes than were pushed")

    def restores(self, name, *releases):
        self.backups.append((name, self.primary.back_up("--repository", name)["id"], self.source))
        for release in releases:
            self.restore(release, *self.backups[-1])

    def restore(self, release, name, backup, source):
        directory = release.path("restored")
        release("backup", "restore", backup, "--data", directory, *self.repositories[name])
        expect(release.pull("m", "--local", directory) == files_in(source), "a restore gave other bytes")

    def packed_files(self): return [file for node in self.primary.nodes for file in node.directory.glob("chunks/*/*.p")]

    def upgrade_standby(self):
        self.restart(self.standby, self.standby.nodes[0], self.new)
        self.exchange()

    def upgrade_primary(self):
        site, (first, *others) = self.primary, self.primary.nodes
        self.restart(site, first, self.new)
        for leader in (others[0], first):
            site("cluster", "transfer-leader", leader.number)
            self.exchange()
        self.add_repository("mixed", self.new)
        self.restores("mixed", self.old)
        self.restart(site, first, self.old)
        self.exchange()
        for node in site.nodes:
            self.restart(site, node, self.new)
        self.exchange()

    def finish(self):
        def is_packed():
            self.primary("cluster", "scrub")
            return self.packed_files()
        eventually("the primary had packed its chunks", is_packed)
        for site in (self.primary, self.standby):
            await_features(site)
        self.exchange()
        # The old release cannot open a store of the new feature version, but it still reads its own backup there.
        self.restores("old", self.new)
        self.restore(self.old, *self.backups[0])
        self.add_repository("new", self.new)
        self.restores("new", self.new)

        def is_difference():
            before = Client(self.new, self.standby).json("site", "status")["wireBytes"]
            Client(self.new, self.primary)("model", "push", "m", self.weights.step().save())
            await_standby(self.primary, self.standby)
            crossed = Client(self.new, self.standby).json("site", "status")["wireBytes"] - before
            return 0 < crossed < self.weights.size / 100
        eventually("a step crossed as a difference", is_difference)


@contextlib.contextmanager
def previous(world):
    if not os.environ.get("HOLDFAST_PREVIOUS"):
        pytest.skip("HOLDFAST_PREVIOUS names no older program; Tests/upgrade builds one")
    old = World(os.environ["HOLDFAST_PREVIOUS"], world.work / "old")
    try:
        yield old
    finally:
        ended = old.close()
    same(ended, [], "the nodes that ended by themselves are")


@contextlib.contextmanager
def upgrading(world):
    with previous(world) as old:
        upgrade = Upgrade(old, world)
        upgrade.exchange()
        upgrade.restores("old", old, world)
        yield upgrade
        upgrade.finish()


def test_weights_cross_while_the_standby_is_upgraded_first(world):
    """The new standby follows an old primary, and then a mixed one."""
    with upgrading(world) as upgrade:
        upgrade.upgrade_standby()
        upgrade.upgrade_primary()


def test_weights_cross_while_the_primary_is_upgraded_first(world):
    """The old standby follows a mixed primary, and then a new one."""
    with upgrading(world) as upgrade:
        upgrade.upgrade_primary()
        eventually("the primary named the old standby", lambda: any(
            "The other site has not confirmed" in each["text"] for each in upgrade.primary.status()["conditions"]))
        upgrade.upgrade_standby()
