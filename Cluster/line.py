"""A line between machines, played by relays on loopback. It counts its bytes without asking Holdfast."""

import contextlib
import os
import pathlib
import socket
import threading
import time
from collections.abc import Callable, Iterable

from throttle import Throttle


class Line:
    """Carries `rate` bytes a second in each direction, over all its relays together; 0 is no limit.

    `crossed` counts both directions, with TLS and every message. `far` gives the IDs of the processes at the far end.
    With it, the connections of all other processes pass the relays uncounted and at full speed.
    """

    def __init__(self, rate: float = 0, far: Callable[[], Iterable[int]] | None = None) -> None:
        self.rate, self.far, self.crossed = rate, far, 0
        self.free_at = {False: 0.0, True: 0.0}
        self.lock = threading.Lock()
        self.relays: list[Relay] = []

    def to(self, node: str) -> str:
        """An address that leads over this line to `node`."""
        self.relays.append(Relay(node, self))
        return self.relays[-1].endpoint

    def close(self) -> None:
        for relay in self.relays:
            relay.close()

    def carry(self, count: int, is_answer: bool) -> None:
        with self.lock:
            self.crossed += count
            # A sleep that took too long is made up for.
            begin = max(self.free_at[is_answer], time.monotonic() - 0.01)
            end = self.free_at[is_answer] = begin + (count / self.rate if self.rate else 0)
        if (pause := end - time.monotonic()) > 0:
            time.sleep(pause)


class Relay(Throttle):
    def __init__(self, node: str, line: Line) -> None:
        self.line = line
        super().__init__(node)

    def copy(self, source: socket.socket, target: socket.socket, is_answer: bool) -> None:
        with contextlib.suppress(OSError):  # Either end may hang up at any time.
            if self.line.far and not is_dialled_by(self.line.far(), target if is_answer else source):
                splice(source, target)
            while data := source.recv(1 << 18):
                self.line.carry(len(data), is_answer)
                target.sendall(data)
        # The other direction may wait for an end that has died.
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


def splice(source: socket.socket, target: socket.socket) -> None:
    """Passes everything on inside the kernel, which leaves the processors to the nodes."""
    outlet, inlet = os.pipe()
    try:
        while count := os.splice(source.fileno(), inlet, 1 << 20):
            while count:
                count -= os.splice(outlet, target.fileno(), count)
    finally:
        os.close(outlet)
        os.close(inlet)


def is_dialled_by(processes: Iterable[int], accepted: socket.socket) -> bool:
    """Whether one of these processes has the other end of a connection on loopback."""
    ends = [f"{end[1]:04X}" for end in (accepted.getpeername(), accepted.getsockname())]
    rows = (row.split() for row in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:])
    names = {f"socket:[{row[9]}]" for row in rows if [row[1][-4:], row[2][-4:]] == ends}
    for process in processes:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The process has ended.
            for descriptor in pathlib.Path(f"/proc/{process}/fd").iterdir():
                with contextlib.suppress(FileNotFoundError):  # The file was closed.
                    if str(descriptor.readlink()) in names:
                        return True
    return False
