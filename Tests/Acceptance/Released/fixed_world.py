"""The world of a recorded store: fixed addresses, a clock of its own, and none of this machine's variables."""

import collections
import contextlib
import json
import pathlib
import signal
import socket
import struct
import time

from harness.checks import Broken, expect
from harness.commands import Caller, Command
from harness.libraries import INTERPOSER, STAND_IN, compiled
from harness.node import Node, stop
from harness.processes import BACKTRACE, present
from harness.waits import eventually, until
from harness.world import World

HERE = pathlib.Path(__file__).resolve().parent
YEAR = 366 * 86_400
# How long anything may take on a busy machine.
PATIENCE = 60
# A store knows the addresses of its members, so the system cannot choose them. They are unusual addresses of the
# loopback interface, and this port is below those that the system gives to others.
PORT = 29_448
# With these settings no old value and no event expires for thirty years, which is the most that a node accepts.
KEEP_EVERYTHING = {f"HOLDFAST_{name}_MILLISECONDS": str(1000 * 30 * YEAR) for name in ("HISTORY", "AUDIT")}
# The program inherits no variable that begins like these.
FOREIGN = ("HOLDFAST_", "HF_", "AWS_")

Tools = collections.namedtuple("Tools", "program stand_in interposer")


def build_tools(program, directory):
    """Compiles the two libraries that are loaded into the program."""
    return Tools(program, compiled(STAND_IN, directory), compiled(INTERPOSER, directory))


class SlowCommand(Command):
    seconds = 2 * PATIENCE


class User(Caller):
    """Runs commands in a world. `environment` says where they go, and with which token."""

    def __init__(self, world, **environment):
        self.world, self.environment = world, environment

    def changed(self, **environment):
        return User(self.world, **self.environment | environment)

    def begin(self, *arguments, stdin=b""):
        world = self.world
        return SlowCommand(world, [world.program, *arguments], present(world.environment | self.environment), stdin)

    @contextlib.contextmanager
    def running(self, *arguments):
        """A command that goes on until it is stopped. Yields the file with its output, once that has a line."""
        world, output = self.world, self.world.path("output")
        errors = output.with_suffix(".log")
        with open(output, "wb") as first, open(errors, "wb") as second:
            process = world.spawn([world.program, *arguments], stdout=first, stderr=second,
                                  env=world.environment | self.environment, cwd=world.work)

        def runs():
            expect(process.poll() is None, f"'{' '.join(arguments)}' has ended: {errors.read_text()[-500:]}")
            return True
        try:
            until(f"'{' '.join(arguments)}' printed a line", lambda: runs() and b"\n" in output.read_bytes(), PATIENCE)
            yield output
            runs()
        finally:
            process.send_signal(signal.SIGINT)
            process.wait(PATIENCE)

    def lines(self, *arguments, **options):
        """The documents that a command prints with --json."""
        return [json.loads(line) for line in self("--json", *arguments, **options).output.splitlines()]

    def json(self, *arguments, **options):
        return self.lines(*arguments, **options)[-1]


class FixedWorld(World):
    def __init__(self, tools, work):
        super().__init__(tools.program, work)
        self.tools = tools
        (work / "stand-in").write_text("This file stands in for the program.\n")
        inherited = {name: value for name, value in self.environment.items()
                     if not name.startswith(FOREIGN) and not name.lower().endswith("_proxy")}
        self.environment = inherited | BACKTRACE | KEEP_EVERYTHING | {
            "HOLDFAST_TIMEOUT": str(PATIENCE), "LD_PRELOAD": str(tools.stand_in),
            "HOLDFAST_STAND_IN": str(work / "stand-in")}
        self.run, self.begin_seconds, self.ahead_seconds = User(self), time.time(), 0

    def set_clock(self, seconds):
        """Programs that start from now on believe that it is so many seconds after 1970."""
        self.begin_seconds, self.ahead_seconds = seconds, seconds - time.time()
        (self.work / "clock").write_bytes(struct.pack("<qq", int(self.ahead_seconds * 1e9), 0))
        self.environment |= {"LD_PRELOAD": f"{self.tools.stand_in}:{self.tools.interposer}",
                             "HOLDFAST_INTERPOSER": str(self.work)}

    def local(self, directory):
        return User(self, HOLDFAST_LOCAL=directory)

    @contextlib.contextmanager
    def held_open(self, directory):
        """A local store that a watch keeps open, so that the other commands need not open it again and again."""
        with self.local(directory).running("key", "watch", "--prefix", "", "--from", "1"):
            yield self.local(directory)

    def client(self, *nodes, token=None):
        """By default it has the token of the first administrator."""
        token = token or (nodes[0].directory / "admin.token").read_text().strip()
        return User(self, HOLDFAST_ENDPOINT=",".join(node.endpoint for node in nodes), HOLDFAST_TOKEN=token)

    def claim(self, host):
        """Tests that need the same address take turns, also those of other runs."""
        claim = self.closing.enter_context(socket.socket(socket.AF_UNIX))

        def is_ours():
            try:
                claim.bind(f"\0holdfast-released-{host}")
            except OSError:
                return False
            return True
        until(f"no other test used the address {host}", is_ours, 10 * PATIENCE)

    def node(self, name, host):
        """A node that does not run yet."""
        self.claim(host)
        node = Node(name, PORT, self.work / name, host)
        self.servers.append(node)
        return node

    def launch(self, node, *arguments, **environment):
        node.log.unlink(missing_ok=True)
        node.launch([self.program, "serve", *arguments], self.environment | environment, self.work)

    def await_ready(self, node):
        def is_ready():
            if node.ended:
                raise Broken(f"{node} did not start")
            return any(line.startswith("ready node=") and line.endswith(f" endpoint={node.endpoint}")
                       for line in node.log.read_text(errors="replace").splitlines())
        until(f"{node} printed its line 'ready'", is_ready, PATIENCE)

    def start(self, *nodes, options=()):
        for node in nodes:
            self.launch(node, "--data", node.directory, *options)
        for node in nodes:
            self.await_ready(node)

    def found(self, first, *others):
        """Starts a new cluster as the README does, and returns its client."""
        self.start(first, options=["--listen", first.endpoint])
        for node in others:
            token = self.client(first).json("access", "token", "create", "--join")["token"]
            self.start(node, options=["--listen", node.endpoint, "--join", first.endpoint, "--join-token", token])
        client = self.client(first, *others)
        client("cluster", "status", "--wait", "complete")
        return client

    def found_with_features(self, node):
        """A cluster of one node that already uses all that its program knows."""
        client = self.found(node)
        eventually("the feature version rose", lambda: (now := client.json("cluster", "status"))["featureVersion"]
                   == now["nodes"][0]["featureVersion"])
        return client

    def stop(self, *nodes):
        stop(nodes, PATIENCE)
