"""The mixed test for an hour, with everything on. Tests/soak runs it. It lies in no suite, so nothing else does.

Each site has three voters, a spare and a bucket. Ranks save checkpoints, followers take rollouts, and a gateway is
read, while each round brings every fault once. The seed repeats the choices, but not the order of events.

1. After each round, both sites and a restored backup hold exactly the versions that were acknowledged and not deleted.
2. A request fails only with a code that invites another try, and the work that it belongs to succeeds in the end.
3. A good rollout is done, a bad one is undone, and every follower then has the bytes of the alias.
4. Memory, open files and disk use level off: see `Gauges`. Node 1 of each site, the followers and the gateway are never
   restarted, so no restart hides a leak.
5. Every fault happens, and every kind of work succeeds although it has met a fault.
"""

import collections
import concurrent.futures
import contextlib
import http.client
import json
import os
import random
import shutil
import signal
import statistics
import threading
import time

from harness import waits
from harness.checks import expect, same
from harness.commands import Command
from harness.doors import Gateway
from harness.folders import files_in, write_files
from harness.homes import MEGABYTE, Home, stored
from harness.libraries import INTERPOSER, compiled
from harness.links import Link
from harness.node import variables_of
from harness.ports import free_ports
from harness.processes import Server, endings
from harness.sites import Site
from harness.waits import eventually, until

from .Everyday.mixture import Mixture
from .Followers.follower_life import MODEL, PROD
from .Followers.rollouts import Fleet
from .Watch.spares import add_spare, voters

RANKS, CHECKPOINTS_KEPT, SHARD_BYTES = 3, 4, 150_000
# No deadline says anything about speed. A fault lasts much less than a spare waits.
PATIENCE, FAULT_SECONDS, SAMPLE_SECONDS, JUDGED_FROM_MINUTES = 300, (6, 12), 10, 30
SETTINGS = {
    "heartbeatMilliseconds": 500, "electionMilliseconds": "2s", "slowSampleMilliseconds": "5s",
    "replaceAfterMilliseconds": "90s", "replaceGapMilliseconds": "1s",
    # The cache is smaller than the models, so that reads reach the bucket.
    "cacheBytes": 2 * MEGABYTE, "bucketDelayMilliseconds": "2s",
    # The default cache of rows would fill for hours, and that growth would hide a leak.
    "rowCacheBytes": MEGABYTE,
    "bucketGraceMilliseconds": "30s", "bucketGraceMillisecondsMax": "30s",
    "sweepMilliseconds": "10s", "historyMilliseconds": "2m", "auditMilliseconds": "2m", "uploadIdleMilliseconds": "2m",
    "scrubMilliseconds": "5m"}
SCHEDULE = ("--every", "1m", "--archive-every", "10s", "--keep-moments", "1m", "--keep-daily", 0, "--keep-weekly", 0,
            "--keep-monthly", 0, "--verify-every", "5m", "--yes")
# See "Try again" and the sections below it in Docs/Reference/Errors.md.
PASSING = {"unavailable", "overloaded", "deadlineExceeded", "sessionExpired", "notLeader", "fenced", "outcomeUnknown"}
WORK = ("checkpoint", "good rollout", "bad rollout", "gateway read")


def source_of(node):
    """The loopback address at which the node's connections begin."""
    return "127.1.{}.{}".format(*divmod(int(node.endpoint.split(":")[1]), 256))


class Network(Link):
    """All nodes dial each other through it. `cut` and `slow` have pairs of a source address and a node's address."""

    def __init__(self):
        super().__init__(rate=400_000)
        self.delay, self.cut, self.slow, self.changed = 0.2, set(), set(), threading.Condition()
        self.own, self.has_cut = threading.local(), False

    def copy(self, source, target, is_answer):
        client, server = (target, source) if is_answer else (source, target)
        self.own.pair = None
        with contextlib.suppress(OSError):  # The connection has ended.
            self.own.pair = client.getpeername()[0], "{}:{}".format(*server.getpeername())
        super().copy(source, target, is_answer)

    def carry(self, count, is_answer):
        if self.own.pair in self.cut:
            self.has_cut = True
            with self.changed:
                self.changed.wait_for(lambda: self.own.pair not in self.cut)
        if self.own.pair in self.slow:
            super().carry(count, is_answer)

    def fail(self, stack, pairs, some, others):
        """Cuts or slows both directions between two groups of nodes. Connections stay open."""
        pairs.update((source_of(a), b.endpoint) for x in some for y in others for a, b in ((x, y), (y, x)))
        stack.callback(self.mend, pairs)

    def mend(self, pairs):
        with self.changed:
            pairs.clear()
            self.changed.notify_all()


class RelayedSite(Site):
    def start(self, node):
        self.options["environment"]["HOLDFAST_SOURCE"] = source_of(node)
        super().start(node)


def running(*sites): return [node for site in sites for node in site.nodes if node.process]


def side_by_side(work, items):
    with concurrent.futures.ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(work, items))


def disk_megabytes(directory):
    total = 0
    for folder, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.lstat(f"{folder}/{name}").st_size
    return total / MEGABYTE


class Gauges:
    """A gauge levels off if its median in the last third is at most that of the middle third, a tenth, and its slack.

    The slack covers a node's role, and the moment of the last garbage collection. Only the Raft log may double: each
    new segment is twice as large, up to 64 MiB, and an hour of this load does not get so far.
    """

    SLACK = {"memory, MB": 8, "open files": 12, "disk, MB": 3, "log, MB": 1, "objects, MB": 6}

    def __init__(self): self.samples = collections.defaultdict(list)

    @staticmethod
    def read(server):
        """The pages of the program's file do not count as memory, because the kernel drops them as it likes."""
        log = disk_megabytes(server.directory / "log")
        return {"memory, MB": Server.memory_bytes(server, "RssAnon") / MEGABYTE,
                "open files": len(os.listdir(f"/proc/{server.process.pid}/fd")),
                "disk, MB": disk_megabytes(server.directory) - log} | ({"log, MB": log} if log else {})

    def report(self):
        """Prints the medians, and returns the gauges that still grow."""
        growing, title = [], f"median of each third; judged from {JUDGED_FROM_MINUTES} min"
        print(f"\n{title:44}{'first':>9}{'middle':>9}{'last':>9}{'limit':>9}")
        for (owner, kind), values in list(self.samples.items()):
            count = len(values)
            thirds = [statistics.median(values[each * count // 3:(each + 1) * count // 3] or [0]) for each in range(3)]
            name, limit = f"{owner}: {kind}", (2 if kind == "log, MB" else 1.1) * thirds[1] + self.SLACK[kind]
            growing += [name] * (thirds[2] > limit)
            print(f"{name:44}", *(f"{each:9.1f}" for each in (*thirds, limit)), "  GROWS" * (name in growing), sep="")
        return growing


class Soak(Mixture):
    """Each kind of work has a thread, and changes only its own part of `written`. The main thread makes the faults."""

    def __init__(self, world):
        self.world, self.network, self.liar, self.begun = world, Network(), world.liar(), time.monotonic()
        world.closing.callback(self.network.close)
        self.preloaded = {"LD_PRELOAD": f"{os.environ['LD_PRELOAD']} {compiled(INTERPOSER, world.work)}"}
        self.roster = threading.Lock()  # No node is killed while it is measured.
        self.sites = side_by_side(self.new_site, ["east", "west"])
        super().__init__(world, *self.sites)
        self.primary("backup", "schedule", "set", *SCHEDULE)
        side_by_side(lambda site: (self.new_spare(site), Home(site, self.liar, site.name)), self.sites)
        self.standby.token = self.shared_token
        # It stays to the end, and does not fit into a cache.
        self.primary.publish("team/base@1", files=6, size=MEGABYTE // 2)
        both = ",".join(node.endpoint for node in running(*self.sites))
        self.fleet, self.gateway = Fleet(self.primary, 0), Gateway(self.primary, HOLDFAST_ENDPOINT=both)
        for name in ("f0", "f1"):
            self.fleet.add(name, "--check-every", 1, HOLDFAST_ENDPOINT=both)
        self.fleet.settle("1")
        self.primary.delete(f"{MODEL}@2")
        self.served, self.saved, self.at_both_sites, self.gauges = "1", [], set(), Gauges()
        self.counts, self.in_faults, self.faults = collections.Counter(), collections.Counter(), []
        self.workers, self.turns, self.may_work, self.is_over = [], [], threading.Event(), threading.Event()

    def new_site(self, name):
        site = RelayedSite(self.world, environment=variables_of(SETTINGS) | self.preloaded)
        site.work = self.world.path(name)
        site.format(3, name, link=self.network)
        site.start_all("--timeout", PATIENCE)
        eventually("the feature version rose", lambda: site.status()["featureVersion"] >= 5)
        return site

    def new_spare(self, site):
        """The spare joins at one address and then listens at another, so that its relay can take the first."""
        spare = add_spare(site)
        with self.roster:
            spare.kill()
            port, spare.endpoint = int(spare.endpoint.split(":")[1]), f"127.0.0.1:{free_ports()[0]}"
            site.relays[spare] = self.network.to(spare.endpoint, port)
            site.start(spare)
        site("cluster", "status", "--wait", "ready", "--timeout", PATIENCE)

    def say(self, text): print(f"{(time.monotonic() - self.begun) / 60:6.1f} min  {text}", flush=True)

    def count(self, what, has_met_fault=False):
        self.counts[what] += 1
        self.in_faults[what] += bool(has_met_fault or self.faults)

    def wait(self, what, condition):
        found = until(what, lambda: self.is_over.is_set() or condition(), PATIENCE, pause=1.5)
        if self.is_over.is_set():
            raise concurrent.futures.CancelledError
        return found

    def ask(self, *words, final=()):
        """Repeats a request until it succeeds or gets a code of `final`. So each request must be safe to repeat.

        The result has that `code` or None, and `was_unknown` if an earlier try may have taken effect.
        """
        codes = []

        def answer():
            # The first try runs out during a fault. Later ones leave a slow machine more time.
            command = self.primary(*words, "--json", "--timeout", 4 + 4 * len(codes), status=None)
            command.code, command.was_unknown = None, "outcomeUnknown" in codes
            if command.status:
                expect(b'{"error":' in command.errors, f"{words} ended with status {command.status}: {command.text}")
                command.code = json.loads(command.errors[command.errors.rindex(b'{"error":'):])["error"]["code"]
                expect(command.code in {*PASSING, *final}, f"{words} failed during {self.faults}: {command.text}")
                codes.append(command.code)
                self.count(command.code)
            return command.code not in PASSING and command
        return self.wait(f"{words} had an answer", answer)

    def compare(self, version, files):
        directory = self.world.path("pulled")
        self.ask("model", "pull", version, directory)
        expect(files_in(directory) == files, f"{version} has other bytes than were pushed")

    def delete(self, version):
        """Reads the version a last time. Only a deletion with an unknown outcome may explain that it is gone."""
        self.compare(version, self.written.models[version])
        del self.written.models[version]
        deleted = self.ask("model", "delete", version, "--now", final=["notFound"])
        expect(not deleted.code or deleted.was_unknown, f"{version} was gone before its deletion")

    # --- work

    def save_checkpoint(self, choices):
        step = next(self.numbers)
        version, folder = f"team/run@s{step}", ("--folder", f"step-{step}", "--attempt", "job")
        shards = [{f"rank-{rank}.bin": choices.randbytes(SHARD_BYTES)} for rank in range(RANKS)]
        sources = [write_files(self.world.path("model"), shard) for shard in shards]

        def is_published():
            before = self.counts["switch_over"], "switch_over" in self.faults
            side_by_side(lambda rank: self.ask("model", "push", "team/run", sources[rank], *folder, "--part", rank),
                         range(RANKS))
            commit = self.ask("model", "commit", version, *folder, "--parts", RANKS,
                              final=["alreadyExists", "preconditionFailed", "notFound"])
            if not commit.code:
                return True
            # An earlier try may have made the version, and a switchover removes the parts.
            has_switched = before != (self.counts["switch_over"], False) or "switch_over" in self.faults
            expect(commit.was_unknown or has_switched, f"the parts of {version} are lost: {commit.text}")
            return commit.was_unknown and not self.ask("model", "show", version, final=["notFound"]).code
        self.wait(f"{version} was published", is_published)
        self.written.models[version] = {name: data for shard in shards for name, data in shard.items()}
        self.saved.append(version)
        self.count("checkpoint")
        self.ask("key", "put", "newest", version)
        self.written.keys["newest"] = version
        if len(self.saved) > CHECKPOINTS_KEPT:
            self.delete(self.saved.pop(0))

    def roll_out(self, choices):
        """Every other version is bad: it does not load, or fails its check, at all followers or at one."""
        number = self.counts["good rollout"] + self.counts["bad rollout"]
        new, is_good, faults = f"r{number}", number % 2 == 1, self.faults
        files = {"weights.bin": choices.randbytes(SHARD_BYTES), "config.json": b"{}"}
        if not is_good:
            (self.world.work / choices.choice([f"broken-{new}", f"sick-{new}", f"sick-{new}-f1"])).touch()
        self.ask("model", "push", f"{MODEL}@{new}", write_files(self.world.path("model"), files))
        self.written.models[f"{MODEL}@{new}"] = files

        def status():
            found = self.ask("model", "rollout", "status", MODEL, "prod", final=["notFound"])
            return not found.code and found.json["version"] == new and found.json

        def has_started():
            """A start is refused while a follower is silent. It is repeated only if the status lacks the rollout."""
            return status() or not self.primary(
                "model", "rollout", "start", MODEL, "prod", new, "--at-once", 1, "--soak", "1s", "--no-wait",
                status=None).status
        self.wait(f"the rollout of {new} started", has_started)
        end = self.wait(f"the rollout of {new} ended", lambda: (now := status()) and not now["isActive"] and now)
        expect(end["state"] == ("done" if is_good else "undone"), f"the rollout of {new} has ended wrongly: {end}")
        self.served, unused = (new, self.served) if is_good else (self.served, new)
        same(self.ask("model", "show", PROD).json["version"], self.served, "the alias names")
        self.wait(f"all followers had the bytes of {self.served}", lambda: all(
            files_in(each.directory / "current") == self.written.models[f"{MODEL}@{self.served}"]
            for each in self.fleet.followers.values()))
        self.count("good rollout" if is_good else "bad rollout", has_met_fault=faults is not self.faults)
        self.delete(f"{MODEL}@{unused}")

    def read_gateway(self, choices):
        """Through S3 or the Hub. In an outage the standby may answer, with 404 for a version that it lacks yet."""
        version, files = choices.choice(list(self.written.models.copy().items()))
        name, (model, tag) = choices.choice(sorted(files)), version.split("@")
        path = choices.choice([f"/models/{version}/{name}", f"/{model}/resolve/{tag}/{name}"])

        def is_read():
            try:
                answer = self.gateway.get(path, status=None)
            except (http.client.IncompleteRead, ConnectionError, TimeoutError):  # A failed download is cut short.
                return self.count("broken gateway read")
            if answer.status == 200:
                expect(answer.body == files[name], f"the gateway gave other bytes for {path}")
                self.count("gateway read")
            if answer.status == 200 or version not in self.written.models:
                return True
            excused = (502, 503, 504) if version in self.at_both_sites else (404, 502, 503, 504)
            expect(answer.status in excused, f"{path} got {answer.status} during {self.faults}: {answer.body}")
            self.count(f"gateway status {answer.status}")
        self.wait(f"the gateway gave {path}", is_read)

    def sample(self, _):
        lasting = {f"{site.name} node 1": site.nodes[0] for site in self.sites}
        lasting |= {f"follower {name}": each for name, each in self.fleet.followers.items()} | {"gateway": self.gateway}
        with self.roster:
            nodes = running(*self.sites)
            ended = endings([*nodes, self.gateway])
            ended += [each.text[-500:] for each in self.fleet.followers.values() if each.process.poll() is not None]
            expect(not ended, "; ".join(ended))
            sample = {name: Gauges.read(server) for name, server in lasting.items()}
            others = [Gauges.read(node) for node in nodes if node.number != 1]
        sample["largest other node"] = {kind: max(each[kind] for each in others) for kind in others[0]}
        with self.liar.lock:
            self.liar.requests.clear()
            sample["bucket"] = {"objects, MB": sum(map(len, self.liar.objects.values())) / MEGABYTE}
        sample["repository"] = {"objects, MB": disk_megabytes(self.place.directory)}
        for owner, values in sample.items():
            for kind, value in values.items():
                self.gauges.samples[owner, kind].append(value)

    def keep_doing(self, pool, work, pause, rests=True):
        """With `rests`, the work does not go on during an audit."""
        turn, choices = threading.Lock(), random.Random(self.random.random())

        def repeat():
            with contextlib.suppress(concurrent.futures.CancelledError):
                while not self.is_over.wait(pause):
                    with turn:
                        if self.may_work.is_set() or not rests:
                            work(choices)
        self.turns += [turn] * rests
        self.workers.append(pool.submit(repeat))

    def let_work(self, seconds=0):
        """Raises the failure of any thread."""
        for worker in concurrent.futures.wait(self.workers, seconds, concurrent.futures.FIRST_EXCEPTION).done:
            worker.result()

    # --- faults, which end when their `stack` closes

    def victim(self, may_be_first=True):
        """Two of three are at the primary, and every other one is a leader."""
        site = self.random.choice([self.primary, self.primary, self.standby])
        nodes, leader = running(site)[not may_be_first:], self.leaders[site]
        wants_leader, other = self.random.random() < 0.5, self.random.choice(nodes)
        node = next((each for each in nodes if wants_leader and each.number == leader), other)
        self.say(f"  {node} of {site.name}, where node {leader} leads; the primary is {self.primary.name}")
        return site, node

    def kill_node(self, stack):
        site, node = self.victim(may_be_first=False)
        with self.roster:
            node.kill()
        stack.callback(site.start, node)

    def freeze_node(self, stack):
        process = self.victim()[1].process
        process.send_signal(signal.SIGSTOP)
        stack.callback(process.send_signal, signal.SIGCONT)

    def cut_node_off(self, stack): self.network.fail(stack, self.network.cut, [self.victim()[1]], running(*self.sites))

    def cut_sites(self, stack): self.network.fail(stack, self.network.cut, *map(running, self.sites))

    def slow_sites(self, stack): self.network.fail(stack, self.network.slow, *map(running, self.sites))

    def fail_bucket(self, stack):
        fault = self.random.choice(["internal", "slow-down", "hang-up", "store-then-hang-up"])
        self.liar.hook = lambda request: self.count("failed request to the bucket") or fault
        stack.callback(setattr, self.liar, "hook", None)

    def lose_voter(self, _):
        """The spare must take its place by itself. Then the site gets a new spare."""
        site = self.primary
        before = eventually("the voters were known", lambda: voters(site))
        lost = site.nodes[self.random.choice([each for each in before if each != 1]) - 1]
        with self.roster:
            lost.kill()
        wanted = [node.number for node in running(site)]
        until(f"the spare replaced {lost}", lambda: self.let_work() or sorted(voters(site)) == wanted, PATIENCE, 3)
        lost.remove()
        self.new_spare(site)

    def switch_over(self, _):
        """The roles say what a command with an unknown outcome did."""
        def has_switched():
            self.let_work()
            role = self.standby("site", "status", "--json", status=None)
            if role.status == 0 and role.json["role"] == "primary":
                return True
            command = self.primary("site", "switchover", status=None)
            expect(command.status in (0, 2, 69, 75), command.text)
            return command.status == 0 or self.say(f"  {command.text}")
        until("the sites switched over", has_switched, PATIENCE, 2)
        self.lead(self.standby)

    def strike(self, *faults):
        names = [fault.__name__ for fault in faults]
        self.leaders = {site: site.status()["leader"] for site in self.sites}
        self.say(" and ".join(names))
        with contextlib.ExitStack() as stack:
            for fault in faults:
                self.faults = [*self.faults, fault.__name__]
                fault(stack)
            self.let_work(self.random.uniform(*FAULT_SECONDS))
        self.counts.update(names)
        self.faults = []
        side_by_side(lambda site: site("cluster", "status", "--wait", "ready", "--timeout", PATIENCE), self.sites)

    def plan(self):
        """Each fault once. Every other brief one has company from another group."""
        groups = [[self.kill_node, self.freeze_node], [self.cut_node_off, self.cut_sites, self.slow_sites],
                  [self.fail_bucket]]
        plan = [[self.lose_voter], [self.switch_over]]
        for group in groups:
            company = [each for other in groups if other is not group for each in other]
            plan += [[fault, *self.random.sample(company, self.random.randrange(2))] for fault in group]
        return self.random.sample(plan, len(plan))

    def play_round(self):
        """Node 1 leads at first, so that a leak in a leader's work shows too."""
        for site in self.sites:
            eventually("node 1 led", lambda site=site: site.status()["leader"] == 1
                       or site("cluster", "transfer-leader", 1, status=None).status == 0)
        self.may_work.set()
        for faults in self.plan():
            self.strike(*faults)
        self.audit()

    def audit(self):
        """Rule 1, while all work rests."""
        self.may_work.clear()
        for turn in self.turns:
            with turn:
                self.let_work()
        self.back_up()
        self.check()
        self.primary.archived(self.place)
        self.world.restores(self.place, self.written)
        for site in self.sites:
            expect(stored(site)["objects"], f"the bucket of {site.name} is empty")
        self.at_both_sites = set(self.written.models)
        for directory in self.world.work.iterdir():
            if directory.name.startswith(("model-", "pulled-", "restored-")):
                shutil.rmtree(directory)
        self.say(f"both sites and a restored backup hold all {len(self.written.models)} versions")


def test_an_hour_of_faults_loses_nothing_and_levels_off(world, monkeypatch):
    minutes = int(os.environ.get("HOLDFAST_SOAK_MINUTES", "60"))
    # The waits of the harness get more time, and start fewer processes.
    monkeypatch.setattr(waits, "until", lambda what, condition, *_, **__: until(what, condition, PATIENCE, 1))
    monkeypatch.setattr(Command, "seconds", PATIENCE + 60)
    soak = Soak(world)
    soak.say("everything is on")
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        try:
            soak.keep_doing(pool, soak.sample, SAMPLE_SECONDS, rests=False)
            for work, pause in ((soak.save_checkpoint, 12), (soak.roll_out, 12), (soak.read_gateway, 2)):
                soak.keep_doing(pool, work, pause)
            end = time.monotonic() + 60 * minutes
            while not soak.at_both_sites or time.monotonic() < end:
                soak.play_round()
        finally:
            soak.is_over.set()
            print("\n".join(f"{count:7} × {what}" + f", {soak.in_faults[what]} during faults" * (what in WORK)
                            for what, count in sorted(soak.counts.items())))
            growing = soak.gauges.report()
    soak.let_work()
    wanted = [faults[0].__name__ for faults in soak.plan()] + ["failed request to the bucket"]
    missing = [each for each in wanted if not soak.counts[each]]
    missing += [f"{each} during a fault" for each in WORK if not soak.in_faults[each]]
    missing += ["traffic on a failing link"] * (not soak.network.has_cut or not soak.network.crossed)
    expect(not missing, f"this never happened: {', '.join(missing)}")
    expect(minutes < JUDGED_FROM_MINUTES or not growing, f"these do not level off: {'; '.join(growing)}")
