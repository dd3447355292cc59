"""Machines that disappear without closing their connections. This mostly waits, so it runs beside the other files."""

import ctypes
import pathlib
import socket
import struct

import pytest

from harness.waits import until
from harness.wire import BULK, REQUEST, address

SO_ATTACH_FILTER = 26


class DeadPeer:
    """Connections to a machine that has disappeared: everything the node sends is dropped, and nothing comes back."""

    # A socket filter with one instruction, "return 0": it drops every packet.
    FILTER = struct.pack("HBBI", 6, 0, 0, 0)

    def __init__(self, connections):
        self.instruction = ctypes.create_string_buffer(self.FILTER)
        program = struct.pack("HL", 1, ctypes.addressof(self.instruction))
        self.ports = set()
        self.connections = connections
        for each in connections:
            each.socket.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, program)
            self.ports.add(each.socket.getsockname()[1])

    def known(self, node):
        """How many of the connections the node still has, as the kernel lists them."""
        here = f":{address(node.endpoint)[1]:04X}"
        rows = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]]
        return sum(row[1].endswith(here) and int(row[2].split(":")[1], 16) in self.ports and row[3] == "01"
                   for row in rows)


@pytest.mark.own_cluster(members=1)
def test_machines_that_are_gone(cluster):
    """A node notices within a minute that the machine at the other end of a connection has disappeared."""
    node = cluster.nodes[0]
    dead = DeadPeer([cluster.connect(node, purpose) for purpose in (REQUEST, BULK) for _ in range(5)])
    # The kernel's list is slow to read, because it has the thousands of connections of the other attacks.
    until("the node gave up connections to machines that are gone", lambda: not dead.known(node), 75, pause=2)
