"""A relay on loopback that makes a node look slow to the clients that use it."""

import contextlib
import socket
import threading
import time


class Throttle:
    """Passes connections on to `node`. All answers together flow at `rate` bytes a second; 0 is no limit.

    After `stalls_after` bytes of answers, nothing flows any more, and the connections stay open.
    """

    def __init__(self, node: str) -> None:
        host, port = node.rsplit(":", 1)
        self.node, self.listener = (host, int(port)), socket.create_server(("127.0.0.1", 0))
        self.endpoint = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.rate, self.stalls_after, self.sent, self.free_at = 0.0, float("inf"), 0, 0.0
        self.lock, self.closed = threading.Lock(), threading.Event()
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self) -> None:
        self.closed.set()
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        while not self.closed.is_set():
            # The relay was closed, or the node is down. Then the client sees its connection end.
            with contextlib.suppress(OSError):
                client = self.listener.accept()[0]
                threading.Thread(target=self.serve, args=(client,), daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        with contextlib.suppress(OSError), client, socket.create_connection(self.node) as node:
            for end in (client, node):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            requests = threading.Thread(target=self.copy, args=(client, node, False), daemon=True)
            requests.start()
            self.copy(node, client, True)
            requests.join()

    def copy(self, source: socket.socket, target: socket.socket, is_answer: bool) -> None:
        with contextlib.suppress(OSError):  # Either end may hang up at any time.
            while data := source.recv(1 << 18):
                if is_answer:
                    self.wait_for_turn(len(data))
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def wait_for_turn(self, count: int) -> None:
        with self.lock:
            self.sent += count
            # A sleep that took too long is made up for.
            self.free_at = max(self.free_at, time.monotonic() - 0.01) + (count / self.rate if self.rate else 0)
            pause = None if self.sent > self.stalls_after else self.free_at - time.monotonic()
        self.closed.wait(pause)
