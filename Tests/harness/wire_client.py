"""An honest client of the wire protocol."""

import json
import time
from collections.abc import Iterator

from harness.checks import Broken
from harness.waits import SOON, until
from harness.wire import (CALL, CLIENT, REQUEST, Closed, Connection, Reader, Refused, Silence, call, envelope, text, u8,
                          u32, v)

# Asking again does not help, because the request is wrong or the refusal is final.
FINAL_CODES = (1, 2, 3, 4, 14, 15, 17)


class WireClient:
    """The part of `Cluster` that asks its nodes without starting a process."""

    def connect(self, node=None, purpose=REQUEST, identity=CLIENT, **options):
        return Connection((node or self.nodes[0]).endpoint, purpose, identity, **options)

    def identity(self, node):
        """What `node` tells every client about itself. It proves nothing."""
        with self.connect(node) as connection:
            return connection.peer

    def ask(self, kind, body, nodes=None, seconds=SOON):
        """The answer to a request, from any node that accepts it."""
        deadline = time.monotonic() + seconds
        last = {}
        while time.monotonic() < deadline:
            for node in filter(lambda node: node.runs, nodes or self.nodes):
                try:
                    with self.connect(node, seconds=2) as connection:
                        return connection.ask(kind, u32(2000) + body, seconds=4)
                except Refused as refusal:
                    last[node.number] = f"{node}: {refusal}"
                    if refusal.code in FINAL_CODES:
                        raise
                except (Closed, Silence) as error:
                    last[node.number] = f"{node}: {error}"
            self.check_processes()
            time.sleep(0.05)
        raise Broken(f"no answer within {seconds} s; " + ("; ".join(last.values()) or "no node runs"))

    def command(self, command, **options): return self.ask(32, envelope(command), **options)

    def put(self, key, value, **options): return self.command(u8(1) + text(key) + text(value) + v(0), **options)

    def timed_puts(self) -> Iterator[float]:
        """Puts 256 bytes again and again, over one connection to the leader. Yields the seconds of each put."""
        with self.connect(self.leader()) as connection:
            while True:
                request = u32(SOON * 1000) + envelope(u8(1) + text("timed") + text("x" * 256) + v(0))
                begun = time.monotonic()
                connection.ask(32, request, seconds=SOON)
                yield time.monotonic() - begun

    def read(self, node, prefix, **options):
        """Keys and values below a prefix, read linearizably through one node."""
        answer = Reader(self.ask(40, u8(0) + u8(0) + u8(1) + text(prefix) + v(0) + v(0), nodes=[node], **options))
        answer.v(), answer.u8(), answer.v()
        found = {}
        for _ in range(answer.v()):
            key = answer.text()
            found[key] = answer.text()
            for _ in range(5):
                answer.v()
        return found

    def leader(self):
        """The node that leads; waits until there is one."""
        def find():
            leader = json.loads(self.ask(CALL, call("cluster.status"))).get("leader")
            return next((node for node in self.nodes if node.number == leader), None)
        return until("a node led", find)
