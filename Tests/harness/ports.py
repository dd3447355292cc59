"""Ports of 127.0.0.1 that stay free until a node takes them, and while it is down.

This reserves blocks as Tests/Support/TestSupport does for the Swift tests, so that both can run side by side.
"""

import pathlib
import random
import socket
import threading

LOWEST, BLOCK_PORTS = 12_000, 200
# The released stores listen here at other loopback addresses, which a node at 0.0.0.0 would collide with.
RELEASED_PORT = 29_448
# The first port of each block stays bound until this process ends. So no other process uses the block.
reservations = []
lock = threading.Lock()


def bound(port):
    """A socket that has the port to itself, or None if the port is taken."""
    held = socket.socket()
    try:
        held.bind(("127.0.0.1", port))
    except OSError:
        held.close()
        return None
    return held


def unused_ports():
    # The system gives the ports above this one to outgoing connections.
    ephemeral = int(pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0])
    blocks = list(range(LOWEST, ephemeral - BLOCK_PORTS + 1, BLOCK_PORTS))
    random.SystemRandom().shuffle(blocks)
    for first in blocks:
        if reservation := bound(first):
            reservations.append(reservation)
            for port in range(first + 1, first + BLOCK_PORTS):
                if port != RELEASED_PORT and (probe := bound(port)):
                    probe.close()
                    yield port
    raise OSError(f"no block of ports is free from {LOWEST} up to {ephemeral}")


unused = unused_ports()


def free_ports(count: int = 1) -> list[int]:
    with lock:
        return [next(unused) for _ in range(count)]
