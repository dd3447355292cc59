"""What one test has: a directory, commands, clusters and repositories. Everything ends with the test."""

import collections
import itertools
import json
import os
import pathlib
import random
import re
import shutil
import subprocess
import time

from cluster import Cluster
from liar import Liar
from node import Broken, Node, processes, until
from ports import free_ports
from places import Bucket, Folder

TESTS = []
Test = collections.namedtuple("Test", "name rule file run")
# The keys, and the files of each version.
State = collections.namedtuple("State", "keys models")
# A repository without backups that has the program already. Tests copy it, which saves them an init.
Seed = collections.namedtuple("Seed", "directory key objects")


def test(function):
    """Registers a test. Its name is the rule that it defends."""
    TESTS.append(Test(function.__name__.replace("_", "-"), " ".join(function.__doc__.split()), function.__module__, function))
    return function


def long_test(function):
    """Registers a test that the short form leaves out."""
    function.is_long = True
    return test(function)


def expect(holds, otherwise):
    if not holds:
        raise Broken(str(otherwise)[:1500])


def same(found, wanted, what): expect(found == wanted, f"{what}: {str(found)[:600]} instead of {str(wanted)[:600]}")


def now(): return int(time.time() * 1000)


def moment(milliseconds):
    """A time as --at takes it."""
    return time.strftime("%F %T", time.gmtime(milliseconds // 1000)) + f".{milliseconds % 1000:03}"


def eventually(what, condition):
    """Like `until`, for conditions that start a process, and work that shares its processors with other tests."""
    return until(what, lambda: condition() or time.sleep(0.25), 60)


def files_in(directory):
    return {str(path.relative_to(directory)): path.read_bytes() for path in directory.rglob("*")
            if path.is_file() and not str(path.relative_to(directory)).startswith(".")}


class Command:
    """A process of the program."""

    def __init__(self, world, arguments, environment):
        self.words = list(map(str, arguments))
        self.process = subprocess.Popen([world.program, *self.words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                        stderr=subprocess.PIPE, env=world.environment | environment, cwd=world.work)
        processes.append(self.process)
        world.commands.append(self.process)

    def end(self, status=0, says=""):
        """Waits for the end. `status` is a number, "failure" for any but 0 and a signal, or None for any."""
        self.output, errors = self.process.communicate(timeout=90)
        self.status, self.text = self.process.returncode, " ".join((self.output + errors).decode(errors="replace").split())
        fits = status is None or self.status == status or (status == "failure" and self.status > 0)
        expect(fits and says in self.text, f"'{' '.join(self.words)[:120]}' ended with status {self.status}, and "
                                           f"{status} with '{says}' was expected: {self.text}")
        return self

    @property
    def json(self): return json.loads(self.output)


class Caller:
    """Somebody who runs commands: with a cluster's address and token, or without."""

    def run_command(self, *arguments, status=0, says="", **environment):
        return self.begin(*arguments, **environment).end(status, says)

    __call__ = run_command

    def json(self, *arguments, **options): return self(*arguments, "--json", **options).json

    def keys(self, *place): return {row["key"]: row["value"] for row in self.json("key", "list", *place)["keys"]}

    def versions(self, *place):
        return {f"{row['name']}@{row['version']}": row for row in self.json("model", "list", *place)["models"]}

    def pull(self, version, *place):
        directory = self.path("pulled")
        self("model", "pull", version, directory, *place)
        return files_in(directory)

    def holds(self, state, *place, lacking=()):
        """The store has exactly these keys and versions, and each version has the bytes that were pushed."""
        same(self.keys(*place), state.keys, "the keys are")
        same(sorted(self.versions(*place)), sorted(state.models), "the versions are")
        for version in state.models.keys() - set(lacking):
            expect(self.pull(version, *place) == state.models[version], f"{version} has other bytes than were pushed")


class World(Caller):
    def __init__(self, program, work, seed=None, seaweed=None, keeps_data=False):
        self.program, self.work, self.find_seed, self.seaweed, self.keeps_data = program, work, seed, seaweed, keeps_data
        self.random, self.numbers = random.Random(), itertools.count(1)
        self.commands, self.sites, self.liars = [], [], []
        work.mkdir(parents=True)
        self.environment = os.environ | {"XDG_CONFIG_HOME": str(work / "config"), "TMPDIR": str(work)}

    @property
    def seed(self): return self.find_seed()

    def use_real_program(self):
        """From now on, the backups that a command writes by itself hold the program and not its stand-in."""
        del self.environment["LD_PRELOAD"]

    def path(self, name): return self.work / f"{name}-{next(self.numbers)}"

    def begin(self, *arguments, **environment): return Command(self, arguments, environment)

    def site(self, members=1, serve=(), settings=None, environment=None):
        """Its nodes start with the words of `serve`, with `settings` such as {"logLevel": "debug"}, and `environment`."""
        named = {"HOLDFAST_" + re.sub("([A-Z])", r"_\1", name).upper(): str(value) for name, value in (settings or {}).items()}
        return Site(self, members, arguments=list(map(str, serve)), environment=named | (environment or {}))

    def folder(self): return Folder(self.path("repository"), self.seed.key, self.seed.directory)

    def liar(self):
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
        """Returns the last words of nodes that ended by themselves."""
        ended = [f"{node} ended by {node.last_words()}" for site in self.sites for node in site.nodes if node.ended]
        for process in self.commands:
            process.kill()
            process.wait()
        for site in self.sites:
            site.close(keeps_data=True)
        for liar in self.liars:
            liar.stop()
        if not self.keeps_data:
            shutil.rmtree(self.work, ignore_errors=True)
        return ended


class Site(Cluster, Caller):
    """A cluster that remembers what was written to it. With `restored`, it is the one node that a restore has made."""

    def __init__(self, world, members=1, restored=None, **options):
        self.world, self.path, self.written, self.nodes, self.siblings = world, world.path, State({}, {}), [], []
        world.sites.append(self)
        if not restored:
            return super().__init__(world.program, world.path("site"), members, writes=False, **options)
        self.program, self.work, self.options, self.nodes = world.program, world.work, {}, [restored]
        self.token = (restored.directory / "admin.token").read_text().strip()
        self.start(restored)
        self("cluster", "status", "--wait", "ready")

    @classmethod
    def restore(cls, world, place, *options):
        node = Node(1, *free_ports(), world.path("copy"))
        world("backup", "restore", *options, "--data", node.directory, "--listen", node.endpoint, *place.options)
        return cls(world, restored=node)

    def begin(self, *arguments, **environment):
        endpoints = ",".join(node.endpoint for node in self.nodes if node.runs)
        return self.world.begin(*arguments, **{"HOLDFAST_TOKEN": self.token, "HOLDFAST_ENDPOINT": endpoints} | environment)

    def join(self, directory):
        node = Node(len(self.nodes) + 1, *free_ports(), directory)
        token = self("access", "token", "create", "--join").output.decode().strip()
        node.start(self.program, arguments=["--join", self.nodes[0].endpoint, "--join-token", token, "--listen", node.endpoint],
                   environment=self.options.get("environment"))
        eventually("the new node had all models", lambda: any(
            each["endpoint"] == node.endpoint and each.get("complete") for each in self.json("cluster", "status")["nodes"]))
        self.nodes.append(node)
        return node

    @property
    def state(self): return State(dict(self.written.keys), dict(self.written.models))

    def write(self, key, value="value"):
        """Returns the revision."""
        self.written.keys[key] = value
        return self.json("key", "put", key, value)["revision"]

    def publish(self, version, files=2, size=20_000, content=None):
        """Pushes random files, which have one chunk each up to 4 MiB."""
        content = content or {f"{number}.bin": os.urandom(size) for number in range(files)}
        directory = self.path("model")
        for name, data in content.items():
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            (directory / name).write_bytes(data)
        self("model", "push", version, directory)
        self.written.models[version] = content
        return content

    def delete(self, version):
        self("model", "delete", version, "--now", "--force")
        del self.written.models[version]

    def adopt(self, place, *schedule, name="main"):
        """Adds a repository. Without a schedule it is paused. With one, it verifies only if the schedule says so."""
        self("backup", "init", place.url, "--name", name, "--paused", *(["--key", place.key] if place.key else ["--no-encryption"]))
        if schedule:
            quiet = [word for each in ("--verify-every", "--drill-every") if each not in schedule for word in (each, 0)]
            self("backup", "schedule", "set", "--repository", name, *quiet, *schedule)
            self("backup", "schedule", "resume", "--repository", name)

    def back_up(self, *options): return self.json("backup", "run", *options)

    def status(self):
        """Waits out an election, during which the command fails."""
        def ask():
            command = self.begin("cluster", "status", "--json").end(None)
            return command.status == 0 and command.json
        return eventually("the cluster had a leader", ask)

    def condition(self, name):
        return next((each["text"] for each in self.status()["conditions"] if each["id"] == name), None)

    def metric(self, node, name):
        lines = self("node", "metrics", HOLDFAST_ENDPOINT=node.endpoint).output.decode().splitlines()
        values = [float(line.split()[-1]) for line in lines if line.replace("{", " ").startswith(f"holdfast_{name} ")]
        expect(values, f"{node} has no metric {name}")
        return sum(values)

    def archived(self, place):
        """Waits until the repository has the present moment, with its models."""
        wanted = now()
        eventually("the repository had the present moment", lambda: any(
            each["modelsUntilMilliseconds"] > wanted for each in self.world.catalog(place)["ranges"]))


def make_seed(world):
    directory = world.work / "repository"
    key = world.key_file(world.json("backup", "init", f"file://{directory}", "--standalone")["key"])
    world("key", "put", "a", "b", "--local", "store")
    world("backup", "run", "--local", "store", "--repository", f"file://{directory}", "--key", key)
    for folder in ("backups", "needs"):
        shutil.rmtree(directory / folder)
    return Seed(pathlib.Path(directory), key, files_in(directory))
