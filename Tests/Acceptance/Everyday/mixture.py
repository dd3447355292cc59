"""Pushes, backups, failovers, recoveries and restores in random order, held against a simple model.

The model is what was acknowledged, minus what a forced promotion gave up. HOLDFAST_MIXTURE_ROUNDS makes a run longer.
"""

import concurrent.futures
import itertools
import json
import os
import shutil

from harness.checks import Broken, expect, same
from harness.node import Node
from harness.pairs import follow
from harness.ports import free_ports
from harness.sites import Site, State
from harness.times import moment, now
from harness.waits import eventually


class Mixture:
    """Two new sites, a repository, and what they must hold. The soak, ../soak.py, builds on it."""

    def __init__(self, world, primary, standby):
        self.world, self.random, self.numbers = world, world.random, itertools.count(1)
        self.primary, self.standby, self.place = primary, standby, world.folder()
        self.written = State({}, {})
        # It works at both sites. A standby's first token stays with that site, also when it leads.
        self.shared_token = self.primary.token
        # The state of each backup that a step made, by its ID.
        self.backups = {}
        # The ID of a cluster, a time, and the state at that time.
        self.moments = []
        # The clusters that were told to write to the repository.
        self.writers = set()
        self.lead(self.primary)
        follow(self.standby, self.primary)
        self.write()
        self.primary.adopt(self.place, "--every", "1h", "--archive-every", "1s")
        self.back_up()

    def lead(self, site):
        if site is not self.primary:
            self.primary, self.standby = site, self.primary
        site.written = self.written

    def write(self):
        self.primary.write(f"key{self.random.randrange(4)}", f"value{next(self.numbers)}")

    # --- steps

    def push(self):
        self.primary.publish(f"m@v{next(self.numbers)}", files=1)
        if len(self.written.models) > 2:
            self.primary.delete(self.random.choice(sorted(self.written.models)))

    def back_up(self):
        backup = self.primary.back_up()
        self.backups[backup["id"]] = self.primary.state
        self.writers.add(backup["clusterID"])
        return backup

    def switch_over(self):
        """Writes and a push go on meanwhile, and every moment of it can be restored."""
        cluster, old = self.back_up()["clusterID"], self.primary
        own_token, old.token = old.token, self.shared_token
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            pushed = pool.submit(old.publish, f"m@v{next(self.numbers)}", files=8)
            switched = pool.submit(old, "site", "switchover")
            self.write()
            pushed.result(), switched.result()
        old.token = own_token
        self.moments.append((cluster, now(), old.state))
        self.lead(self.standby)

    def promote(self):
        """The primary dies with a write that only the repository has. It comes back, and keeps that as an orphan."""
        old, new, lost = self.primary, self.standby, f"lost{next(self.numbers)}"
        new("site", "pause")
        # A request for changes that began before the pause may still bring some.
        new.nodes[0].kill()
        old("key", "put", lost, "value")
        old.archived(self.place)
        old.nodes[0].kill()
        new.start(new.nodes[0])
        new("site", "promote", "--force", "--accept-loss", "unknown")
        self.lead(new)
        self.write()
        old.start(old.nodes[0])
        eventually("the old primary stepped down", lambda: old.json("site", "status")["role"] != "primary")
        old("site", "rejoin")
        expect(lost in old("site", "orphans", "list").text, f"{lost} is no orphan")
        self.back_up()
        given_up = [each for each in self.world.catalog(self.place)["ranges"] if each.get("givenUpFromRevision")]
        expect(given_up, "the list of backups does not say that writes were given up")

    def recover_copy(self):
        """A copy of the primary's disk is recovered and takes writes. Nobody else notices."""
        original, node = self.primary.nodes[0], Node(1, *free_ports(), self.world.path("copy"))
        original.kill()
        shutil.copytree(original.directory, node.directory, ignore=shutil.ignore_patterns("socket", "reserve"))
        self.primary.start(original)
        copied = self.primary.state
        self.write()
        self.world("cluster", "recover", "--from-survivors", "--data", node.directory, "--listen", node.endpoint,
                   "--yes")
        self.try_out(Site.of_restored(self.world, node), copied)

    def recover_primary(self):
        """That ends the pair, and both sites say so. The primary gets a new standby, and is told to back up again."""
        node = self.primary.nodes[0]
        node.kill()
        self.world("cluster", "recover", "--from-survivors", "--data", node.directory, "--yes")
        self.primary.start(node)
        self.write()
        for site in (self.primary, self.standby):
            eventually("a site reported the broken link", lambda site=site: site.condition("link-broken"))
        self.expect_no_writer(self.primary)
        self.standby.nodes[0].kill()
        self.standby = self.world.site()
        follow(self.standby, self.primary)
        self.primary("backup", "schedule", "resume")
        self.back_up()

    def restore_newest(self):
        """Without a name, a restore gives the present state. It may refuse only if two clusters have written."""
        self.write()
        self.primary.archived(self.place)
        directory = self.world.path("restored")
        restore = self.world("backup", "restore", "--data", directory, *self.place.options, status=None)
        if restore.status == 0:
            self.world.holds(self.primary.state, "--local", directory)
        else:
            expect(len(self.writers) > 1 and "Several clusters" in restore.text, restore.text)

    def restore_older(self):
        """The restored cluster runs beside the others, and takes writes."""
        backup = self.random.choice(list(self.backups))
        self.try_out(Site.restore(self.world, self.place, backup), self.backups[backup])

    def restore_moments(self):
        self.primary.archived(self.place)
        while self.moments:
            cluster, time, state = self.moments.pop()
            # The new primary may have made its first backup before that time. The earlier backups lead only up to it.
            _, base = max((each["timeMilliseconds"], each["id"]) for each in self.world.catalog(self.place)["backups"]
                          if each["clusterID"] == cluster and each["timeMilliseconds"] <= time)
            directory = self.world.path("restored")
            self.world("backup", "restore", base, "--at", moment(time), "--allow-missing", "--data", directory,
                       *self.place.options)
            same(self.world.keys("--local", directory), state.keys, "the keys just after a switchover are")

    # --- what must hold

    def try_out(self, site, state):
        site.holds(state)
        site.write("key0", "of another history")
        expect(site.json("site", "status")["link"] != "connected", "another history says that its link is connected")
        self.expect_no_writer(site)
        site.nodes[0].kill()

    def expect_no_writer(self, site):
        site("backup", "run", status=2, says="holdfast backup")

    def check(self):
        self.primary.holds(self.written)
        revision = self.primary.json("site", "status")["revision"]

        def agree():
            statuses = [site.json("site", "status") for site in (self.primary, self.standby)]
            same([each["role"] for each in statuses], ["primary", "standby"], "the roles are")
            return statuses[1]["revision"] >= revision and all(each["link"] == "connected" for each in statuses)
        eventually("the standby had everything", agree)
        self.standby.holds(self.written, "--stale")
        backups = self.world.catalog(self.place)["backups"]
        same({each["clusterID"] for each in backups}, self.writers, "the clusters in the repository are")
        for site in (self.primary, self.standby):
            def critical(site=site):
                return [each["id"] for each in site.status()["conditions"] if each["severity"] == "critical"]
            eventually("a healthy site had no critical condition", lambda critical=critical: not critical())


def test_every_order_of_mishaps_keeps_what_was_acknowledged(world):
    """After each step, both sites hold exactly the model, and say nothing better or worse than the truth."""
    mixture, done = Mixture(world, world.site(), world.site()), []
    steps = [mixture.push, mixture.back_up, mixture.switch_over, mixture.promote, mixture.recover_copy,
             mixture.recover_primary, mixture.restore_newest, mixture.restore_older]
    for _ in range(int(os.environ.get("HOLDFAST_MIXTURE_ROUNDS", "1"))):
        for step in [*world.random.sample(steps, len(steps)), mixture.restore_newest, mixture.restore_moments]:
            done.append(step.__name__)
            try:
                step()
                mixture.check()
            except Broken as broken:
                raise Broken(f"after {json.dumps(done)}: {broken}") from broken
