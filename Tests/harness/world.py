"""What one test has: a directory, commands, clusters and repositories. Everything ends with the test."""

import collections
import contextlib
import itertools
import os
import pathlib
import random
import shutil

from harness.checks import expect
from harness.commands import Caller, Command
from harness.folders import files_in
from harness.liar import Liar
from harness.node import variables_of
from harness.places import Bucket, Folder
from harness.processes import endings, spawn
from harness.sites import Site
from harness.waits import until

# A repository without backups that has the program already. Tests copy it, which saves them an init.
Seed = collections.namedtuple("Seed", "directory key objects")


class World(Caller):
    """`find_seed` returns a `Seed`. It is called only if the test needs a repository."""

    def __init__(self, program, work, find_seed=None):
        self.program, self.work, self.find_seed = program, work, find_seed
        self.random, self.numbers = random.Random(), itertools.count(1)
        # What `close` ends. A test fails if a node of `sites`, or one of `servers`, has ended by itself.
        self.commands, self.sites, self.servers, self.liars, self.closing = [], [], [], [], contextlib.ExitStack()
        work.mkdir(parents=True)
        self.environment = os.environ | {"XDG_CONFIG_HOME": str(work / "config"), "TMPDIR": str(work)}

    @property
    def seed(self): return self.find_seed()

    def use_real_program(self):
        """From now on, the backups that a command writes by itself hold the program and not its stand-in."""
        del self.environment["LD_PRELOAD"]

    def use_whole_probe(self):
        """From now on, new nodes and commands test a bucket with the default of 200 objects."""
        for variables in (os.environ, self.environment):
            del variables["HOLDFAST_S3_TEST_OBJECTS"]

    def path(self, name): return self.work / f"{name}-{next(self.numbers)}"

    def spawn(self, words, **options):
        """Starts any process, which ends with the test. The options are those of `Popen`."""
        process = spawn(words, **options)
        self.commands.append(process)
        return process

    def begin(self, *arguments, **environment):
        return Command(self, [self.program, *arguments], self.environment | environment)

    def site(self, members=1, serve=(), settings=None, environment=None):
        """Its nodes start with the words of `serve`, with `settings` such as {"logLevel": "debug"}, and `environment`."""
        site = Site(self, arguments=serve, environment=variables_of(settings or {}) | (environment or {}))
        site.work = self.path("site")
        site.format(members)
        authorities = [node.directory / "ca.pem" for node in site.nodes]
        founding = authorities[0].read_bytes()
        site.start_all()
        # Once the founders have met, the leader replaces the authority that their secret gives.
        until("it had its own authority", lambda: founding not in map(pathlib.Path.read_bytes, authorities), 60)
        return site

    def folder(self): return Folder(self.path("repository"), self.seed.key, self.seed.directory)

    def liar(self):
        if os.environ.get("HOLDFAST_MINIO"):
            from harness.real_minio import Relay
            self.liars.append(Relay())
            self.closing.callback(self.liars[-1].close)
        else:
            self.liars.append(Liar())
        self.environment |= self.liars[-1].environment
        return self.liars[-1]

    def bucket(self): return Bucket(self.liar(), self.seed.key, self.seed.objects)

    def key_file(self, key):
        path = self.path("key")
        path.write_text(key + "\n")
        return path

    def catalog(self, place): return self.json("backup", "list", *place.options)

    def listed(self, place): return [backup["id"] for backup in self.catalog(place)["backups"]]

    def restores(self, place, state, *options, lacking=()):
        """A restore with these options gives exactly this state. Returns what the restore reports."""
        directory = self.path("restored")
        result = self.json("backup", "restore", *options, "--data", directory, *place.options)
        self.holds(state, "--local", directory, lacking=lacking)
        return result

    def refuses(self, place, *options, says, status="failure"):
        """A restore with these options fails, says why, and leaves nothing that passes for a store."""
        directory = self.path("refused")
        self("backup", "restore", *options, "--data", directory, *place.options, status=status, says=says)
        expect(not (directory / "identity").exists(), "a restore that failed has left a node's directory")

    def close(self):
        """Returns the last words of nodes and gateways that ended by themselves."""
        servers = [*(node for site in self.sites for node in site.nodes), *self.servers]
        ended = endings(servers)
        for process in self.commands:
            process.kill()
            process.wait()
        for server in servers:
            server.kill()
        for liar in self.liars:
            liar.stop()
        self.closing.close()
        return ended


def make_seed(world):
    directory = world.work / "repository"
    key = world.key_file(world.json("backup", "init", f"file://{directory}", "--standalone")["key"])
    world("key", "put", "a", "b", "--local", "store")
    world("backup", "run", "--local", "store", "--repository", f"file://{directory}", "--key", key)
    for folder in ("backups", "needs"):
        shutil.rmtree(directory / folder)
    return Seed(directory, key, files_in(directory))
