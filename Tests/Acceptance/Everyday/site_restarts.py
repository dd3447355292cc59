"""Clients with the primary's token recognise a standby from the first moment after its crash."""

import concurrent.futures
import socket
import ssl

from harness.pairs import await_standby, follow
from harness.waits import eventually, until


def handshake(endpoint, trusted):
    """False while the port is closed. Raises an error if the node's chain does not lead to the trusted CA."""
    host, port = endpoint.split(":")
    try:
        with socket.create_connection((host, int(port))) as plain, trusted.wrap_socket(plain, server_hostname=host):
            return True
    except ConnectionRefusedError:
        return False


def test_a_new_standby_shows_the_signature_of_its_primary_at_once_after_a_crash(world):
    primary, standby = world.site(), world.site()
    follow(standby, primary)
    await_standby(primary, standby)
    standby.token = primary.token
    eventually("the standby took the primary's token", lambda: standby("cluster", "status", status=None).status == 0)
    node, trusted = standby.nodes[0], ssl.create_default_context(cadata=primary("access", "certificate").text)
    node.kill()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        first = pool.submit(until, "the node answered", lambda: handshake(node.endpoint, trusted), pause=0.002)
        standby.start(node)
        first.result()
