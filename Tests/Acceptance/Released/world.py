"""What one test has: a directory, a clock, commands and nodes. Everything ends with the test."""

import collections
import contextlib
import itertools
import json
import os
import pathlib
import shutil
import signal
import socket
import struct
import subprocess
import time

from node import BACKTRACE, Broken, Node, processes, until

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

Tools = collections.namedtuple("Tools", "program package stand_in interposer")


def build_tools(program, package, directory):
    """Compiles the two libraries that are loaded into the program."""
    def build(source):
        library = directory / f"{source.stem}.so"
        compiler = shutil.which("cc") or "clang"
        subprocess.run([compiler, "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
        return library
    tests = HERE.parents[1]
    return Tools(program, package, build(tests / "harness/stand-in.c"), build(next(tests.rglob("interposer.c"))))


def expect(holds, otherwise):
    if not holds:
        raise Broken(str(otherwise)[:1500])


def eventually(what, condition):
    """Like `until`, for conditions that start a process."""
    return until(what, lambda: condition() or time.sleep(0.1), PATIENCE)


class Caller:
    """Runs commands in a world. `environment` says where they go, and with which token."""

    def __init__(self, world, **environment):
        self.world, self.environment = world, environment

    def changed(self, **environment):
        return Caller(self.world, **self.environment | environment)

    def __call__(self, *arguments, status=0, stdin=b""):
        """Returns the ended process. A `status` of None accepts any."""
        words = list(map(str, arguments))
        environment = self.world.environment | {name: str(value) for name, value in self.environment.items()}
        ended = subprocess.run([self.world.tools.program, *words], input=stdin, capture_output=True, check=False,
                               env=environment, cwd=self.world.work, timeout=2 * PATIENCE)
        said = " ".join((ended.stderr or ended.stdout).decode(errors="replace").split())
        expect(status in (None, ended.returncode), f"'{' '.join(words)}' ended with status {ended.returncode}: {said}")
        return ended

    @contextlib.contextmanager
    def running(self, *arguments):
        """A command that goes on until it is stopped. Yields the file with its output, once that has a line."""
        world, output = self.world, self.world.path("output")
        errors = output.with_suffix(".log")
        with open(output, "wb") as first, open(errors, "wb") as second:
            process = subprocess.Popen([world.tools.program, *arguments], stdin=subprocess.DEVNULL, stdout=first,
                                       stderr=second, env=world.environment | self.environment, cwd=world.work)
        processes.append(process)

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
        return [json.loads(line) for line in self("--json", *arguments, **options).stdout.splitlines()]

    def json(self, *arguments, **options):
        return self.lines(*arguments, **options)[-1]


class World:
    def __init__(self, tools, work):
        self.tools, self.work, self.nodes, self.numbers = tools, work, [], itertools.count(1)
        self.closing = contextlib.ExitStack()
        work.mkdir(parents=True)
        (work / "stand-in").write_text("This file stands in for the program.\n")
        inherited = {name: value for name, value in os.environ.items()
                     if not name.startswith(FOREIGN) and not name.lower().endswith("_proxy")}
        self.environment = inherited | BACKTRACE | KEEP_EVERYTHING | {
            "XDG_CONFIG_HOME": str(work / "config"), "TMPDIR": str(work), "HOLDFAST_TIMEOUT": str(PATIENCE),
            "LD_PRELOAD": str(tools.stand_in), "HOLDFAST_STAND_IN": str(work / "stand-in")}
        self.run, self.begin_seconds, self.ahead_seconds = Caller(self), time.time(), 0

    def set_clock(self, seconds):
        """Programs that start from now on believe that it is so many seconds after 1970."""
        self.begin_seconds, self.ahead_seconds = seconds, seconds - time.time()
        (self.work / "clock").write_bytes(struct.pack("<qq", int(self.ahead_seconds * 1e9), 0))
        self.environment |= {"LD_PRELOAD": f"{self.tools.stand_in}:{self.tools.interposer}",
                             "HOLDFAST_INTERPOSER": str(self.work)}

    def path(self, name):
        return self.work / f"{name}-{next(self.numbers)}"

    def local(self, directory):
        return Caller(self, HOLDFAST_LOCAL=directory)

    @contextlib.contextmanager
    def held_open(self, directory):
        """A local store that a watch keeps open, so that the other commands need not open it again and again."""
        with self.local(directory).running("key", "watch", "--prefix", "", "--from", "1"):
            yield self.local(directory)

    def client(self, *nodes, token=None):
        """By default it has the token of the first administrator."""
        token = token or (nodes[0].directory / "admin.token").read_text().strip()
        return Caller(self, HOLDFAST_ENDPOINT=",".join(node.endpoint for node in nodes), HOLDFAST_TOKEN=token)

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
        node = Node(name, PORT, self.work / name)
        node.endpoint = f"{host}:{PORT}"
        self.nodes.append(node)
        return node

    def launch(self, node, *arguments, **environment):
        environment = self.environment | {name: str(value) for name, value in environment.items()}
        with open(node.log, "wb") as log:
            node.process = subprocess.Popen([self.tools.program, "serve", *arguments], stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log, env=environment, cwd=self.work)
        processes.append(node.process)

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
        for node in nodes:
            node.process.terminate()
        for node in nodes:
            expect(node.process.wait(PATIENCE) == 0, f"{node} did not stop in good order")
            node.process = None

    def close(self):
        """Returns the last words of nodes that ended by themselves."""
        ended = [f"{node} ended by {node.last_words()}" for node in self.nodes if node.ended]
        for node in self.nodes:
            node.kill()
        self.closing.close()
        return ended
