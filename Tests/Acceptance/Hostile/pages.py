"""HTTPS on the port of a node."""

import contextlib
import http.client
import ssl

from harness.checks import Broken
from harness.wire import TOKENS, tls

from .silence import plain

GET = b"GET /metrics HTTP/1.1\r\n"
WRONG = (b"G", b"G\x00\xff" * 100, GET + b"\r\n", (GET + b"\r\n") * 2000, GET + b"a: b\r\n" * 100_000,
         GET + b"Content-Length: 99999999999\r\n\r\n" + bytes(1 << 20), b"GET /" + b"a" * (1 << 20),
         GET + b"Connection: upgrade\r\nUpgrade: x\r\n\r\nHF" + bytes(100))


def get(node, path, method="GET", **headers):
    headers.setdefault("Authorization", "Bearer " + TOKENS[node.endpoint])
    checking = ssl.create_default_context(cafile=node.directory / "ca.pem")
    with contextlib.closing(http.client.HTTPSConnection(node.endpoint, timeout=30, context=checking)) as connection:
        connection.request(method, path, headers=headers)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()


def test_wrong_requests_for_metrics(cluster):
    """Each node serves its own metrics over HTTPS, only for a token, and also after requests that are wrong or have no end."""
    for node in cluster.nodes:
        for request in WRONG:
            # The node may close the connection before it has read everything.
            for connection in (plain(node), tls(protocol="http/1.1").wrap_socket(plain(node))):
                with connection, contextlib.suppress(OSError):
                    connection.sendall(request)
        for wrong in ("", "Bearer ", "Bearer " + TOKENS[node.endpoint][:-1]):
            if get(node, "/metrics", Authorization=wrong)[0] != 401:
                raise Broken(f"{node} does not ask for a token")
        if get(node, "/metrics", padding="a" * 100_000)[0] != 431:
            raise Broken(f"{node} keeps a request of 100 kB for somebody who has not said hello")
        status, text = get(node, "/metrics")
        if status != 200 or f'node="{node.number}"' not in text or "# HELP holdfast_term " not in text:
            raise Broken(f"{node} does not serve its metrics: {status} {text[:200]}")
        if "holdfast_certificate_days_left" not in text:
            raise Broken(f"{node} does not say how long its certificate lasts")
        if get(node, "/other")[0] != 404:
            raise Broken(f"{node} serves a page that it does not have")


def test_every_method_without_a_token(cluster):
    """No method of HTTP gets past the check of the token (Ray CVE-2026-27482)."""
    for method in ("GET", "HEAD", "POST", "PUT", "DELETE", "PATCH", "OPTIONS"):
        status, text = get(cluster.leader(), "/metrics", method, Authorization="")
        if status not in (401, 405) or "holdfast_" in text:
            raise Broken(f"{method} without a token got {status}: {text[:200]}")
