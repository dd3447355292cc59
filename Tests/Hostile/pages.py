"""HTTP on the port of a node."""

import contextlib
import http.client

from attacks import attack
from node import Broken
from silence import plain

GET = b"GET /metrics HTTP/1.1\r\n"
WRONG = (b"G", b"G\x00\xff" * 100, GET + b"\r\n", (GET + b"\r\n") * 2000, GET + b"a: b\r\n" * 100_000,
         GET + b"Content-Length: 99999999999\r\n\r\n" + bytes(1 << 20), b"GET /" + b"a" * (1 << 20),
         GET + b"Connection: upgrade\r\nUpgrade: x\r\n\r\nHF" + bytes(100))


def get(node, path, **headers):
    with contextlib.closing(http.client.HTTPConnection(node.endpoint, timeout=30)) as connection:
        connection.request("GET", path, headers=headers)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()


@attack
def wrong_requests_for_metrics(cluster):
    """Each node serves its own metrics over HTTP, also after requests that are wrong or have no end."""
    for node in cluster.nodes:
        for request in WRONG:
            # The node may close the connection before it has read everything.
            with plain(node) as connection, contextlib.suppress(ConnectionError):
                connection.sendall(request)
        with contextlib.suppress(ConnectionError):
            get(node, "/metrics", padding="a" * 50_000)
            raise Broken(f"{node} keeps a request of 50 kB for somebody who has not said hello")
        status, text = get(node, "/metrics")
        if status != 200 or f'node="{node.number}"' not in text or "# HELP holdfast_term " not in text:
            raise Broken(f"{node} does not serve its metrics: {status} {text[:200]}")
        if get(node, "/other")[0] != 404:
            raise Broken(f"{node} serves a page that it does not have")
