"""Three nodes on this machine, for the stories of the examples. The examples' own programs do not need this file."""

import contextlib
import json
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, NoReturn

PATIENCE_SECONDS = 180
began = time.monotonic()


def say(text: str) -> None:
    print(f"{time.monotonic() - began:6.1f} s  {text}", flush=True)


def fail(text: str) -> NoReturn:
    raise SystemExit(f"FAILED: {text}")


def check(holds: object, otherwise: str) -> None:
    if not holds:
        fail(otherwise)


def wait_until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        check(time.monotonic() < deadline, f"waited {PATIENCE_SECONDS} s in vain until {what}")
        time.sleep(0.1)


def free_addresses(count: int) -> list[str]:
    """The ports lie below those that the system gives away, so that a process finds its port free after a restart."""
    addresses = []
    for port in random.sample(range(10_000, 12_000), 2_000):
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            addresses.append(f"127.0.0.1:{port}")
        if len(addresses) == count:
            return addresses
    fail("too few ports between 10000 and 12000 are free")


class Cluster:
    """Nodes 1, 2 and 3, and the other processes of a story. All files lie in `work`."""

    def __init__(self, work: Path) -> None:
        self.work = work
        self.program = os.environ["HOLDFAST_PROGRAM"]
        self.endpoints = dict(enumerate(free_addresses(3), 1))
        # Where the members dial each node, and how the administrator reaches them.
        self.members = dict(self.endpoints)
        self.variables = {"HOLDFAST_ENDPOINT": ",".join(self.endpoints.values()),
                          "HOLDFAST_TOKEN_FILE": str(self.directory(1) / "admin.token")}
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.processes: list[subprocess.Popen[bytes]] = []

    def directory(self, node: int) -> Path:
        return self.work / f"node-{node}"

    def call(self, *words: str | Path) -> str:
        """Runs a verb of the program as the administrator, and returns its output."""
        done = subprocess.run([self.program, *words], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              env=os.environ | self.variables)
        check(done.returncode == 0, f"`holdfast {words[0]} {words[1]}` ended with {done.returncode}: {done.stderr}")
        return done.stdout.strip()

    def json(self, *words: str | Path) -> Any:
        return json.loads(self.call(*words, "--json"))

    def spawn(self, name: str, *words: str | Path, env: Mapping[str, str] | None = None) -> subprocess.Popen[bytes]:
        """Starts a process that ends with the story. It writes to `work`/NAME.log. `env` adds variables."""
        with open(self.work / f"{name}.log", "ab") as log:
            process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                       env={**os.environ, **(env or {})}, start_new_session=True)
        self.processes.append(process)
        return process

    def end(self, process: subprocess.Popen[bytes]) -> None:
        """Ends a process of `spawn` and its children with kill -9."""
        self.processes.remove(process)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def start(self, node: int, *options: str) -> None:
        """Starts a node, and does not wait for it."""
        if self.members.get(node) not in (None, self.endpoints[node]):
            options += ("--listen", self.endpoints[node])
        self.nodes[node] = self.spawn(f"node-{node}", self.program, "serve", "--data", self.directory(node), *options)

    def kill(self, node: int) -> None:
        self.end(self.nodes.pop(node))

    def wait(self, state: str) -> None:
        """Waits until all nodes, also killed ones, are "ready", or "complete": then each has all bytes."""
        self.call("cluster", "status", "--wait", state, "--timeout", str(PATIENCE_SECONDS))

    def leader(self) -> int:
        """The running node that leads. It waits for an election."""
        while True:
            # Only a cluster with a leader answers this read, and it has its own deadline.
            self.call("model", "list")
            leader: int | None = self.json("cluster", "status").get("leader")
            if leader in self.nodes:
                return leader


@contextlib.contextmanager
def three_nodes(name: str, *options: str, relay: Callable[[str], str] | None = None) -> Iterator[Cluster]:
    """Starts a new cluster with these options of `serve`. `relay` gives each node the address that others dial.

    In this process and its children, `holdfast.connect()` then finds it.
    """
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    cluster = Cluster(Path(tempfile.mkdtemp(prefix=f"holdfast-{name}-")))
    # The user's own cluster and logins stay untouched.
    for variable in [each for each in os.environ if each.startswith("HOLDFAST_") and each != "HOLDFAST_PROGRAM"]:
        del os.environ[variable]
    os.environ["XDG_CONFIG_HOME"] = str(cluster.work / "config")
    try:
        secret = cluster.work / "secret"
        if relay:
            cluster.members = {node: relay(endpoint) for node, endpoint in cluster.endpoints.items()}
        members = ",".join(f"{node}={endpoint}" for node, endpoint in cluster.members.items())
        cluster.call("node", "secret", secret)
        for node in cluster.endpoints:
            cluster.call("node", "format", "--data", cluster.directory(node), "--id", str(node), "--cluster", name,
                         "--members", members, "--secret-file", secret)
            cluster.start(node, *options)
        os.environ.update(cluster.variables, HOLDFAST_TIMEOUT=str(PATIENCE_SECONDS))
        cluster.wait("ready")
        say(f"Three nodes run at {', '.join(cluster.endpoints.values())}.")
        yield cluster
    except BaseException as error:
        say(f"The directories and logs of this run are kept in {cluster.work}.")
        if isinstance(error, KeyboardInterrupt):
            sys.exit(130)
        raise
    finally:
        for process in cluster.processes[::-1]:
            cluster.end(process)
    shutil.rmtree(cluster.work)
