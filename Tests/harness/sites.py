"""The stores of a test: a cluster, or a directory without a node. Both remember what was written to them."""

import collections
import os

from harness.checks import expect
from harness.cluster import Cluster
from harness.commands import Caller
from harness.folders import write_files
from harness.node import Node
from harness.ports import free_ports
from harness.times import now
from harness.waits import eventually

# The keys, and the files of each version.
State = collections.namedtuple("State", "keys models")


class Store(Caller):
    def __init__(self, world, state=None):
        self.world, self.path = world, world.path
        self.written = State(dict(state.keys), dict(state.models)) if state else State({}, {})

    @property
    def state(self): return State(dict(self.written.keys), dict(self.written.models))

    def write(self, key, value="value"):
        """Returns the revision."""
        self.written.keys[key] = value
        return self.json("key", "put", key, value)["revision"]

    def publish(self, version, files=2, size=20_000, content=None):
        """Pushes random files, which have one chunk each up to 4 MiB."""
        content = content or {f"{number}.bin": os.urandom(size) for number in range(files)}
        self("model", "push", version, write_files(self.path("model"), content))
        self.written.models[version] = content
        return content

    def delete(self, version):
        self("model", "delete", version, "--now", "--force")
        del self.written.models[version]

    def erase(self, *words, **options):
        """Removes from the bucket what `delete` has freed."""
        return self("bucket", "purge", "--erased", "--yes", *words, **options)


class Local(Store):
    """A store without a node. Its commands get --local."""

    def __init__(self, world):
        super().__init__(world)
        self.directory = world.path("store")

    def begin(self, *arguments, **environment):
        return self.world.begin(*arguments, "--local", self.directory, **environment)


class Site(Cluster, Store):
    """A cluster of nodes that exist, and that hold `state`. `World.site` makes and starts a new one."""

    def __init__(self, world, nodes=(), token="", state=None, **options):
        Cluster.__init__(self, world.program, world.work, nodes, token, **options)
        Store.__init__(self, world, state)
        world.sites.append(self)

    @classmethod
    def of_restored(cls, world, node):
        """Starts the one node that a restore has made."""
        site = cls(world, [node], (node.directory / "admin.token").read_text().strip())
        site.start(node)
        site("cluster", "status", "--wait", "ready")
        return site

    @classmethod
    def restore(cls, world, place, *options):
        node = Node(1, *free_ports(), world.path("copy"))
        world("backup", "restore", *options, "--data", node.directory, "--listen", node.endpoint, *place.options)
        return cls.of_restored(world, node)

    def begin(self, *arguments, **environment):
        endpoints = ",".join(node.endpoint for node in self.nodes if node.runs)
        own = {"HOLDFAST_TOKEN": self.token, "HOLDFAST_ENDPOINT": endpoints}
        return self.world.begin(*arguments, **own | environment)

    def join(self, directory):
        node = Node(len(self.nodes) + 1, *free_ports(), directory)
        token = self("access", "token", "create", "--join").output.decode().strip()
        node.start(self.program, environment=self.options.get("environment"),
                   arguments=["--join", self.nodes[0].endpoint, "--join-token", token, "--listen", node.endpoint])
        eventually("the new node had all models", lambda: any(
            each["endpoint"] == node.endpoint and each.get("complete")
            for each in self.json("cluster", "status")["nodes"]))
        self.nodes.append(node)
        return node

    def adopt(self, place, *schedule, name="main"):
        """Adds a repository. Without a schedule it is paused. With one, it verifies only if the schedule says so."""
        key = ["--key", place.key] if place.key else ["--no-encryption"]
        self("backup", "init", place.url, "--name", name, "--paused", *key)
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
