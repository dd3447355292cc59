"""Clients with the primary's token recognise a standby from the first moment after its crash."""

import concurrent.futures
import socket
import ssl

from harness.checks import same
from harness.pairs import await_standby, follow
from harness.waits import eventually, until
from harness.wire import address, tls


def issuers(node):
    """The chain behind the node's own certificate, or None while the node does not answer."""
    try:
        with socket.create_connection(address(node.endpoint)) as plain, tls().wrap_socket(plain) as secured:
            # Python 3.13 makes this method public.
            return [each.public_bytes() for each in secured._sslobj.get_unverified_chain()[1:]]
    # Debian 12's Python reports a closed connection by the last of these.
    except (ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError):
        return None


def test_a_new_standby_shows_the_signature_of_its_primary_at_once_after_a_crash(world):
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    await_standby(primary, standby)
    standby.token = primary.token
    eventually("the standby took the primary's token", lambda: standby("cluster", "status", status=None).status == 0)
    node = standby.nodes[0]
    before = issuers(node)
    node.kill()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        first = pool.submit(until, "the node answered", lambda: issuers(node), pause=0.002)
        standby.start(node)
        same(len(first.result()), len(before), "the number of certificates in the first handshake")
