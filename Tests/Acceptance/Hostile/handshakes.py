"""Handshakes that are many, endless or wrong. They cause no election, and keep no valid token out."""

import concurrent.futures
import contextlib
import resource
import ssl
import threading

import pytest

from harness.checks import Broken
from harness.waits import until
from harness.wire import PURPOSES, Closed, Silence, hello, preamble, tls

from .keys import Keys
from .silence import Crowd, closed, plain

# These attacks allow no election, so no other test may take the processors away.
pytestmark = pytest.mark.alone


def client_hello():
    """The first message of TLS. It costs the node a signature, and the sender nothing if he repeats it."""
    sent = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        tls().wrap_bio(ssl.MemoryBIO(), sent).do_handshake()
    return sent.read()


@contextlib.contextmanager
def undisturbed(cluster):
    """Yields the leader, which must keep its term, and stay small."""
    leader, term = cluster.leader(), cluster.status()["term"]
    yield leader
    if cluster.status()["term"] != term:
        raise Broken("there was an election")
    cluster.check_memory(300)


def test_five_hundred_clients_at_once(cluster):
    """If 500 clients connect at the same moment, all get in, and there is no election."""
    together = threading.Barrier(500)

    def attempt():
        with contextlib.suppress(Closed, Silence):
            return cluster.connect(leader)

    def client(_):
        together.wait()
        return until("a client got in", attempt)

    with undisturbed(cluster) as leader, concurrent.futures.ThreadPoolExecutor(500) as pool:
        for connection in list(pool.map(client, range(500))):
            connection.close()


def test_ten_thousand_idle_connections(cluster):
    """A node closes connections that never begin a handshake (CVE-2026-73500), and serves others meanwhile."""
    count = min(10_000, resource.getrlimit(resource.RLIMIT_NOFILE)[0] - 200)
    with undisturbed(cluster) as leader:
        idle = [plain(leader) for _ in range(count)]
        cluster.serves_users(2)
        for each in idle:
            each.setblocking(False)
            until("the node closed an idle connection", lambda: closed(each))


def test_handshakes_without_end(cluster):
    """Strangers who begin one handshake after another, for any purpose, delay no heartbeat."""
    first = client_hello()

    def begin(node):
        connection = plain(node)
        connection.sendall(preamble(purpose) + first)
        return connection

    for purpose in PURPOSES:
        with undisturbed(cluster) as leader, Crowd([leader], 1500, begin):
            cluster.serves_users(5)
            cluster.push(f"siege-{purpose}")


def held_back(node, purpose, identity):
    """A connection whose handshake lacks only the stranger's last message, and the bytes of that message with a hello."""
    connection, received, sent = plain(node), ssl.MemoryBIO(), ssl.MemoryBIO()
    session = identity.keys.client.wrap_bio(received, sent)
    first = preamble(purpose)
    while True:
        with contextlib.suppress(ssl.SSLWantReadError):
            session.do_handshake()
            session.write(hello(purpose, identity))
            return connection, sent.read()
        with contextlib.suppress(OSError):
            connection.sendall(first + sent.read())
            first, answer = b"", connection.recv(1 << 16)
            if received.write(answer):
                continue
        return connection, b""


def test_long_chains_at_the_same_moment(cluster):
    """Strangers who end their handshakes together, each with the longest chain of certificates, delay no heartbeat."""
    for purpose in PURPOSES:
        with undisturbed(cluster) as leader:
            stranger = cluster.identity(leader).but(node=77, keys=Keys(leader, stolen=False, number=77, length=126))
            wave = [held_back(leader, purpose, stranger) for _ in range(128)]
            if not any(last for _, last in wave):
                raise Broken("no handshake came to its last message")
            for connection, last in wave:
                with contextlib.suppress(OSError):
                    connection.sendall(last)
            cluster.serves_users(5)
            for connection, _ in wave:
                connection.close()


def test_damaged_handshakes(cluster):
    """A node outlives preambles and handshakes with wrong bytes, or without an end."""
    first, chance = client_hello(), cluster.random
    for _ in range(2000):
        data = bytearray(preamble(chance.choice(list(PURPOSES))) + first)
        for _ in range(chance.randrange(1, 4)):
            data[chance.randrange(chance.choice((12, len(data))))] = chance.choice((0, 255, chance.randrange(256)))
        with plain(cluster.nodes[0]) as connection, contextlib.suppress(OSError):
            connection.sendall(data[:chance.choice((len(data), chance.randrange(len(data))))])
            connection.settimeout(0.002)
            connection.recv(1)
