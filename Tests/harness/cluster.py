"""Real nodes of the built program that know each other, and their administrator's commands."""

import json
import os
import pathlib
import subprocess
from collections.abc import Iterable, Sequence
from typing import Any

from harness.checks import Broken, expect
from harness.links import Link
from harness.node import Node
from harness.ports import free_ports
from harness.processes import BACKTRACE, endings
from harness.waits import eventually
from harness.wire import TOKENS
from harness.wire_client import WireClient

# Commands wait for nodes that start, are under attack, or lie behind a slow link.
os.environ.setdefault("HOLDFAST_TIMEOUT", "30")


class Cluster(WireClient):
    """`format` makes the nodes, and `start_all` starts them. The options are those of `Node.start`."""

    # How long a command may take.
    command_seconds: float = 60
    # `format` sets it. A restored cluster keeps this one.
    name = "restored"

    def __init__(self, program: pathlib.Path | str, work: pathlib.Path, nodes: Iterable[Node] = (), token: str = "",
                 **options: Any) -> None:
        self.program, self.work, self.nodes, self.token, self.options = program, work, list(nodes), token, options
        # Where others dial a node that lies behind a link.
        self.relays: dict[Node, str] = {}

    def format(self, members: int = 3, name: str = "harness", host: str = "127.0.0.1",
               link: Link | None = None) -> None:
        self.name, secret = name, self.work / "secret"
        self.work.mkdir(parents=True, exist_ok=True)
        self.nodes = [Node(number, port, self.work / f"n{number}", host)
                      for number, port in enumerate(free_ports(members), 1)]
        self.relays = {node: link.to(node.endpoint) for node in self.nodes} if link else {}
        first = ",".join(f"{node.number}={self.address_of(node)}" for node in self.nodes)
        self.run("node", "secret", secret, place=())
        for node in self.nodes:
            self.run("node", "format", "--data", node.directory, "--id", node.number, "--cluster", name,
                     "--members", first, "--secret-file", secret, place=())
        self.token = (self.nodes[0].directory / "admin.token").read_text().strip()

    def address_of(self, node: Node) -> str:
        return self.relays.get(node, node.endpoint)

    @property
    def endpoints(self) -> str:
        return ",".join(node.endpoint for node in self.nodes)

    def start(self, node: Node) -> None:
        """Does not wait."""
        TOKENS[node.endpoint] = self.token
        listen = ["--listen", node.endpoint] if node in self.relays else []
        node.start(self.program, **self.options | {"arguments": [*self.options.get("arguments", ()), *listen]})

    def start_all(self, *options: object) -> None:
        """Waits until all nodes are ready. The options are those of `cluster status`."""
        for node in self.nodes:
            self.start(node)
        words = ("cluster", "status", "--wait", "ready", *options)

        def is_recognised() -> bool:
            """A standby that was killed may have to apply its log before it shows the primary's signature again."""
            try:
                return bool(self.run(*words))
            except Broken as broken:
                if "Your token is for another cluster" not in str(broken):
                    raise
                return False
        try:
            eventually("the token was for this cluster", is_recognised)
        except Broken as broken:
            raise Broken("; ".join([str(broken), *endings(self.nodes)])) from None

    def kill_all(self) -> None:
        """All nodes die at the same moment."""
        for node in self.nodes:
            if node.process:
                node.process.kill()
        for node in self.nodes:
            node.kill()

    def close(self, keeps_data: bool = False) -> None:
        """Ends the processes and removes their data, not their logs."""
        self.kill_all()
        for node in [] if keeps_data else self.nodes:
            node.remove()

    def check_processes(self) -> None:
        ended = endings(self.nodes)
        expect(not ended, "; ".join(ended))

    @property
    def environment(self) -> dict[str, str]:
        """The environment of the administrator's commands."""
        return os.environ | BACKTRACE | {"HOLDFAST_TOKEN": self.token, "XDG_CONFIG_HOME": str(self.work)}

    def run(self, *arguments: object, place: Sequence[str] | None = None, check: bool = True,
            seconds: float | None = None) -> subprocess.CompletedProcess[bytes]:
        """Runs a command of the program, as an honest user does. `place` takes the place of --endpoint."""
        place = ["--endpoint", self.endpoints] if place is None else place
        words = [*self.options.get("prefix", ()), self.program, *map(str, arguments), *place]
        done = subprocess.run(words, capture_output=True, stdin=subprocess.DEVNULL, env=self.environment,
                              timeout=seconds or self.command_seconds)
        if check and done.returncode:
            raise Broken(f"'{' '.join(map(str, arguments[:2]))}' ended with status {done.returncode}: "
                         + " ".join(done.stderr.decode(errors="replace").split())[:500])
        return done

    def document(self, *arguments: object) -> Any:
        """What a command prints with --json."""
        return json.loads(self.run(*arguments, "--json").stdout)

    def status(self) -> Any:
        """What `cluster status` reports: leader, term, and for each node its indexes, revision and quarantine."""
        return self.document("cluster", "status")
