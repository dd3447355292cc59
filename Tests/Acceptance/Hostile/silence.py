"""Connections that take a place and do nothing with it: no hello, half a frame, no reader, or no machine any more."""

import concurrent.futures
import contextlib
import selectors
import socket
import ssl
import threading

import pytest

from harness.waits import until
from harness.wire import (BULK, CLIENT, REQUEST, Closed, Connection, Refused, Silence, address, frame, hello, secured,
                          text, u8, u32, v)

REQUEST_BYTES_MAX = 8 << 20


class Crowd:
    """Connections that are opened again as soon as the node closes them, until the `with` block ends."""

    def __init__(self, nodes, count, begin):
        self.begin, self.left = begin, threading.Event()
        self.threads, self.arrived = [], threading.Barrier(len(nodes) + 1)
        for node in nodes:
            self.threads.append(threading.Thread(target=self._crowd, args=(node, count), daemon=True))

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        self.arrived.wait()
        return self

    def _crowd(self, node, count):
        with selectors.DefaultSelector() as present:
            def fill():
                for _ in range(count - len(present.get_map())):
                    if not self.left.is_set() and (each := self._open(node)):
                        present.register(each, selectors.EVENT_READ)

            fill()
            self.arrived.wait()
            while not self.left.wait(0.01):
                for key, _ in present.select(0):
                    if closed(key.fileobj):
                        present.unregister(key.fd)
                fill()
            for key in present.get_map().values():
                key.fileobj.close()

    def _open(self, node):
        try:
            each = self.begin(node)
            each.setblocking(False)
            return each
        except (OSError, Closed, Silence):
            return None

    def __exit__(self, *_):
        self.left.set()
        for thread in self.threads:
            thread.join()


def closed(each):
    """Whether the node closed the connection; if so, this end closes it as well."""
    try:
        if each.recv(1 << 16):
            return False
    except (BlockingIOError, ssl.SSLWantReadError):
        return False
    except OSError:
        pass
    each.close()
    return True


def plain(node):
    """A connection that says nothing."""
    return socket.create_connection(address(node.endpoint), 5, source_address=("127.0.0.2", 0))


def greeted(purpose, identity=CLIENT):
    """A connection that says hello and then nothing. It does not wait for the welcome, so it is faster than others."""
    def begin(node):
        connection = secured(plain(node), purpose, identity.at(node.endpoint))
        connection.sendall(hello(purpose, identity.at(node.endpoint)))
        return connection
    return begin


def unfinished(node):
    """A connection that has sent all but the last byte of the longest frame."""
    connection = Connection(node.endpoint, REQUEST, seconds=5)
    connection.send_bytes(frame(32, 1, b"", length=REQUEST_BYTES_MAX, checksum=0) + bytes(REQUEST_BYTES_MAX - 1), 5)
    return connection.socket


def test_connections_without_hello(cluster):
    """Strangers who connect and say nothing keep nobody out."""
    with Crowd(cluster.nodes, 300, plain):
        cluster.serves_users(5)


def test_half_a_hello(cluster):
    """Hellos that come byte by byte, or are never finished, keep nobody out."""
    def begin(node):
        connection = secured(plain(node))
        connection.sendall(hello(REQUEST)[:-1])
        return connection
    with Crowd(cluster.nodes, 300, begin):
        cluster.serves_users(5)


def test_frames_that_never_end(cluster):
    """Unfinished frames take no room from others, and use no more memory than their share."""
    with Crowd(cluster.nodes, 40, unfinished):
        cluster.serves_users(5, value=100_000)


def test_idle_bulk_connections(cluster):
    """Idle bulk connections do not block a push."""
    with Crowd(cluster.nodes, 60, greeted(BULK)):
        cluster.push("idle")


@pytest.mark.own_cluster(files=1024)
def test_clients_take_every_connection(cluster):
    """After a restart, members can connect to each other, however many clients wait for a place."""
    # This connection is opened before the others come. A new one would have to find a place.
    witness = cluster.connect(cluster.nodes[2])

    def leader_is_there():
        try:
            return witness.ask(40, u32(1000) + u8(0) + u8(0) + u8(0) + text("leader") + v(0) + v(0), 3) is not None
        except (Refused, Silence):
            return False

    def restart_in_a_crowd():
        stack.enter_context(Crowd(cluster.nodes, 520, greeted(REQUEST)))
        for node in cluster.nodes[:2]:
            node.kill()
        for node in cluster.nodes[:2]:
            cluster.start(node)

    with witness, contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(1) as pool:
        restart = pool.submit(restart_in_a_crowd)
        # The witness keeps asking meanwhile. A node rightly gives the place of an idle client to another one.
        while concurrent.futures.wait([restart], 0.1).not_done:
            leader_is_there()
        restart.result()
        until("the members found a leader while clients took all other places", leader_is_there, 30)
