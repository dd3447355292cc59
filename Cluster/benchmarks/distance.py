"""Two networks with a delay between them. Imported, never run."""

import collections
import contextlib
import ctypes
import fcntl
import os
import select
import struct
import threading
import time
from collections.abc import Iterator

from harness.checks import expect
from harness.scripts import run

NEAR, FAR = "10.232.0.1", "10.232.0.2"
CLONE_NEWNET, TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x40000000, 0x400454CA, 0x1, 0x1000
# With large packets, Python keeps up with the nodes.
PACKET_BYTES_MAX = 65_000
libc = ctypes.CDLL(None)


class Network:
    """Moves the calling thread into a new network namespace. It has no name, so it ends with its last process."""

    def __init__(self, address: str, peer: str) -> None:
        expect(libc.unshare(CLONE_NEWNET) == 0, "The benchmark cannot make a network namespace. Run it as root.")
        self.namespace = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        self.device = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(self.device, TUNSETIFF, struct.pack("16sH", b"tun0", IFF_TUN | IFF_NO_PI).ljust(40, b"\0"))
        run("ip", "address", "add", address, "peer", peer, "dev", "tun0")
        run("ip", "link", "set", "tun0", "up", "mtu", PACKET_BYTES_MAX, "txqueuelen", 16_384)
        run("ip", "link", "set", "lo", "up")

    def enter(self) -> None:
        expect(libc.setns(self.namespace, CLONE_NEWNET) == 0, "The benchmark cannot enter its network namespace.")


class Distance:
    """Moves the caller to NEAR, from where only FAR can be reached.

    It holds back IP packets, so TCP itself sees the round trip and its windows apply. `harness.links` cannot show that.
    """

    def __init__(self) -> None:
        self.round_trip_milliseconds = 0
        self.far, self.near = Network(FAR, NEAR), Network(NEAR, FAR)
        for devices in ((self.near.device, self.far.device), (self.far.device, self.near.device)):
            threading.Thread(target=self.relay, args=devices, daemon=True).start()

    @contextlib.contextmanager
    def far_away(self) -> Iterator[None]:
        """Processes that start in this block run at FAR."""
        self.far.enter()
        try:
            yield
        finally:
            self.near.enter()

    @contextlib.contextmanager
    def without_delay(self) -> Iterator[None]:
        """Speeds up a preparation."""
        usual, self.round_trip_milliseconds = self.round_trip_milliseconds, 0
        yield
        self.round_trip_milliseconds = usual

    def relay(self, inlet: int, outlet: int) -> None:
        in_flight: collections.deque[tuple[float, bytes]] = collections.deque()
        while True:
            timeout = max(in_flight[0][0] - time.monotonic(), 0) if in_flight else None
            if select.select([inlet], [], [], timeout)[0]:
                arrival = time.monotonic() + self.round_trip_milliseconds / 2000
                in_flight.append((arrival, os.read(inlet, PACKET_BYTES_MAX)))
            while in_flight and in_flight[0][0] <= time.monotonic():
                os.write(outlet, in_flight.popleft()[1])
