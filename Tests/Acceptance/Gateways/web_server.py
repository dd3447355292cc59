"""The HTTP server, on loopback and on the port of a node, and the command `holdfast gateway`."""

import concurrent.futures
import contextlib
import http.client
import json
import random
import signal

from harness.checks import expect, same
from harness.doors import Gateway, node_door
from harness.sites import Local
from harness.waits import eventually, until

SMALL, LARGE, PATHS = "/org/m/resolve/1/small", "/org/m/resolve/1/large", "/api/models/org/m/paths-info/1"
FILES = {"small": b"a few bytes", "large": random.Random(1).randbytes(2 << 20)}


def doors(world, files=FILES):
    """A node, and its own door and a gateway, both with a token."""
    site = world.site()
    site.publish("org/m@1", content=files)
    return site, node_door(site), Gateway(site).acting(site.token)


def head(door, method, path, *lines):
    token = [f"Authorization: Bearer {door.token}"] if door.token else []
    return "\r\n".join([f"{method} {path} HTTP/1.1", f"Host: {door.host}", *token, *lines, "", ""]).encode()


class Talk(contextlib.ExitStack):
    """One connection, for several answers in a row."""

    def __init__(self, door, first=b""):
        super().__init__()
        self.socket = self.enter_context(door.socket(90))
        self.file = self.enter_context(self.socket.makefile("rb"))
        self.socket.sendall(first)

    def head(self, status):
        line = self.file.readline()
        expect(line.startswith(b"HTTP/1.1 %d " % status), f"{line} instead of status {status}")
        return http.client.parse_headers(self.file)

    def is_closed(self):
        """Finds it out by sending: a kernel that gives up on a connection tells nobody."""
        with contextlib.suppress(OSError):
            self.socket.sendall(b"\r\n")
            return False
        return True

    def answer(self, status): return self.file.read(int(self.head(status)["Content-Length"]))

    def last_answer(self, status, says=b""):
        text = self.answer(status)
        expect(says in text, f"{text[:200]} does not say {says}")
        same(self.file.read(), b"", "after the last answer")


def test_one_connection_carries_many_requests(world):
    """Requests follow each other with and without a pause, in chunks, and after `100 Continue`."""
    form = "Content-Type: application/x-www-form-urlencoded"
    for door in doors(world)[1:]:
        with Talk(door, head(door, "GET", LARGE) + head(door, "HEAD", LARGE) + head(door, "GET", SMALL)) as talk:
            same(talk.answer(200), FILES["large"], "the first answer")
            same(talk.head(200)["Content-Length"], str(len(FILES["large"])), "the size for HEAD")
            same(talk.answer(200), FILES["small"], "the third answer")
            talk.socket.sendall(head(door, "POST", PATHS, form, "Transfer-Encoding: chunked", "Expect: 100-continue"))
            talk.head(100)
            talk.socket.sendall(b"6\r\npaths=\r\n5;a=b\r\nsmall\r\n0\r\nLast: \r\n\r\n")
            same([entry["path"] for entry in json.loads(talk.answer(200))], ["small"], "the answer to chunks")
            talk.socket.sendall(head(door, "GET", SMALL, "Connection: Upgrade", "Upgrade: h2c"))
            talk.last_answer(200, FILES["small"])
        # A node allows a stranger less than this, and learns from the head that the caller is none.
        body = b"paths=small&more=" + b"a" * 500_000
        with Talk(door, head(door, "POST", PATHS, form, f"Content-Length: {len(body)}") + body) as talk:
            expect(b"small" in talk.answer(200), "a body that follows its head at once was not read")
        with Talk(door, head(door, "GET", SMALL).replace(b"HTTP/1.1", b"HTTP/1.0")) as talk:
            talk.last_answer(200, FILES["small"])


def test_bad_http_gets_a_clear_refusal(world):
    """The refusal also reaches a client that reads only after it has sent a large body."""
    _, node, gateway = doors(world)
    body = bytes(24 << 20)
    length = f"Content-Length: {len(body)}"
    for door in (node, gateway):
        for request, status, says in [
            (head(door, "GET", SMALL, "Long: " + "a" * 17_000), 431, b"16384 bytes"),
            (head(door, "GET", "/" + "a" * 1_000_000), 431, b"16384 bytes"),
            (head(door, "GET", SMALL, *["a: b"] * 101), 431, b"100 headers"),
            (b"GET / HTTP/1.1\r\nBlank:" + b" " * 200_000, 431, b"16384 bytes"),
            (b"no request\r\n\r\n", 400, b"not valid HTTP"),
            (head(door, "POST", PATHS, "Content-Length: 1", "Transfer-Encoding: chunked"), 400, b"not valid HTTP"),
            (head(door, "POST", PATHS, "Transfer-Encoding: chunked") + b"zz\r\n", 400, b"not valid HTTP"),
            (head(door, "POST", PATHS, length, "Expect: 100-continue"), 413, b""),
            (head(door, "POST", PATHS, length) + body, 413, b""),
        ]:
            with Talk(door, request) as talk:
                talk.last_answer(status, says)
        same(door.get(SMALL).body, FILES["small"], "a download afterwards")
    stranger = node.acting(None)
    with Talk(stranger, head(stranger, "POST", PATHS, length) + body) as talk:
        talk.last_answer(401)
    # A token keeps the connection open only for its own request.
    with Talk(node, head(node, "GET", SMALL) + head(stranger, "GET", SMALL) + head(node, "GET", SMALL)) as talk:
        talk.answer(200)
        talk.last_answer(401)


def test_stalled_callers_are_closed_and_idle_ones_stay(world):
    """A node and a gateway give up on a head, a body and a download that stand still, and on a stranger."""
    huge = bytes(48 << 20)
    _, node, gateway = doors(world, FILES | {"huge": huge})

    with contextlib.ExitStack() as stack:
        def talks(request): return [stack.enter_context(Talk(door, request(door))) for door in (node, gateway)]

        idle, heads = talks(lambda door: head(door, "GET", SMALL)), talks(lambda door: head(door, "GET", SMALL))
        for talk in idle + heads:
            talk.answer(200)
        for talk in heads:
            talk.socket.sendall(b"GET /")
        readers = talks(lambda door: head(door, "GET", "/org/m/resolve/1/huge"))
        bodies = talks(lambda door: head(door, "POST", PATHS, "Content-Length: 100") + b"paths=")
        stranger = stack.enter_context(Talk(node))
        for talk in heads:
            talk.last_answer(408, b"within 10 seconds")
        for talk in bodies:
            talk.last_answer(408, b"too slowly")
        same(stranger.file.read(), b"", "what a silent stranger gets")
        for talk in readers:
            until("a download that nobody reads was closed", talk.is_closed, 90, pause=0.5)
        for talk, door in zip(idle, (node, gateway), strict=True):
            talk.socket.sendall(head(door, "GET", SMALL))
            same(talk.answer(200), FILES["small"], "an answer after a long pause")


def test_many_callers_come_at_once(world):
    """A hundred new connections to a node all get their download."""
    site = world.site()
    site.publish("org/m@1", content=FILES)
    door = node_door(site)
    door.get(SMALL)
    with concurrent.futures.ThreadPoolExecutor(100) as pool:
        whole = pool.map(lambda _: door.get(LARGE).body == FILES["large"], range(100))
        expect(all(whole), "a download has other bytes")


def test_gateways_keep_their_scratch_apart(world):
    """Each has a private directory. It goes with SIGTERM, or after a kill with the next start."""
    store = Local(world)
    store.publish("org/m@1", content=FILES)
    killed = Gateway(store)
    shared = killed.directory
    (dead,) = shared.iterdir()
    same(dead.stat().st_mode & 0o777, 0o700, "the rights of the scratch")
    second = Gateway(store, TMPDIR=shared)
    (living,) = set(shared.iterdir()) - {dead}
    expect(dead.exists(), "a gateway has removed the scratch of a running one")
    store("gateway", "--listen", second.host, status=1, says="in use", TMPDIR=shared)
    store("gateway", "--listen", "0.0.0.0:0", status=64, says="not a loopback address", TMPDIR=shared)
    killed.kill()
    third = Gateway(store, TMPDIR=shared)
    expect(living.exists() and not dead.exists(), f"the scratch after a kill: {list(shared.iterdir())}")
    for gateway in (second, third):
        with Talk(gateway, head(gateway, "GET", SMALL)) as talk:
            same(talk.answer(200), FILES["small"], "a download")
            gateway.process.send_signal(signal.SIGTERM)
            same(gateway.process.wait(60), 0, "the status after SIGTERM")
        gateway.kill()
    same(list(shared.iterdir()), [], "what the gateways have left")


def test_a_gateway_starts_while_its_cluster_is_down(world):
    """It answers with 503 at first, and serves when the node is back."""
    site = world.site()
    site.publish("org/m@1", content=FILES)
    site.nodes[0].kill()
    gateway = Gateway(site)
    gateway.get(SMALL, status=503)
    site.nodes[0].start(world.program)
    eventually("the gateway served", lambda: gateway.request("GET", SMALL, status=None).status == 200)
