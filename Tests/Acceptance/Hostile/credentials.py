"""Every request without a credential, and with a wrong, an expired, a revoked and a too small one."""

import contextlib
import os
import pathlib
import re
import ssl
import string
import subprocess
import sys
import zlib

import pytest

from harness.checks import Broken
from harness.waits import until
from harness.wire import (CALL, CLIENT, CONSENSUS, PURPOSES, REFUSAL, REQUEST, Closed, Connection, Refused, address,
                          call, envelope, frame, hello, secured, tls, u32)

from .boundaries import prepare
from .impostors import Impostor, nothing
from .keys import Keys
from .kinds import COMMANDS, MESSAGES
from .silence import plain

DIGITS = string.digits + string.ascii_uppercase + string.ascii_lowercase
PERMISSION_DENIED = 6
REQUESTS = [(each.name, each.purpose, each.kind, each.field.honest) for each in MESSAGES] + [
    (each.name, REQUEST, 32, u32(2000) + envelope(each.honest)) for each in COMMANDS]
# No node has these requests.
NONSENSE = re.compile("unknown|nobody asked|state [04]")
# Every valid token may send these. The answers tell it only about itself, and where the nodes are.
FOR_EVERY_TOKEN = re.compile("access, (whoami|ping|tokens|check|doors)|cluster, (members|authority)|acting|"
                             "model, (uploads|policies)|site, epoch|stopWatch|session|chunkMessage, (have|locate|suspect)")


def token(cluster, *arguments): return cluster.run("access", "token", "create", *arguments).stdout.decode().strip()


def forged(real):
    """A token with the right ID, authority and checksum, and another secret."""
    text = real[:13] + "0" * 43 + real[56:-6]
    checksum = zlib.crc32(text.encode())
    return text + "".join(DIGITS[checksum // 62**place % 62] for place in reversed(range(6)))


def is_let_in(cluster, node, identity, purpose=REQUEST):
    try:
        cluster.connect(node, purpose, identity).close()
        return True
    except Closed:
        return False


def insist(node, identity, purpose, waits):
    """Says hello, and sends every request whatever the node answers. Returns all frames that come back."""
    answers = []
    requests = b"".join(frame(kind, 1, payload) for _, of, kind, payload in REQUESTS if of == purpose)
    with Connection.accepted(secured(plain(node), purpose, identity)) as connection, contextlib.suppress(Closed):
        connection.send_bytes(hello(purpose, identity) + (b"" if waits else requests))
        answers.append(connection.receive())
        connection.send_bytes(requests)
        answers.append(connection.receive())
    return answers


def test_every_request_without_a_valid_credential(cluster):
    """A missing, wrong, expired or revoked credential gets a refusal that gives nothing away (CVE-2023-28432, CVE-2026-40344)."""
    prepare(cluster)
    leader = cluster.leader()
    expired = token(cluster, "expired", "--role", "administrator", "--expires", "3s")
    revoked = token(cluster, "revoked", "--role", "administrator")
    cluster.run("access", "token", "revoke", "revoked")
    until("the token had expired", lambda: not is_let_in(cluster, leader, CLIENT.but(token=expired)))
    member = next(node for node in cluster.nodes if node is not leader)
    name = cluster.identity(member)
    callers = {
        "no token": CLIENT.but(token=""), "nonsense": CLIENT.but(token="x" * 105),
        "a wrong secret": CLIENT.but(token=forged(cluster.token)), "an expired token": CLIENT.but(token=expired),
        "a revoked token": CLIENT.but(token=revoked), "a member's name": name,
        "a copy of a member's chain": name.but(keys=Keys(member, stolen=False)),
        "an invented node": name.but(node=77, configuration=2**62, keys=Keys(member, stolen=False, number=77)),
        "a certificate called admin (CVE-2018-16886)": CLIENT.but(token="", keys=Keys(member, False, name="admin"))}
    before = cluster.status()["revision"]
    for what, identity in callers.items():
        for purpose in PURPOSES:
            answers = insist(leader, identity, purpose, True) + insist(leader, identity, purpose, False)
            if {each.kind for each in answers} != {REFUSAL}:
                raise Broken(f"{what} on a {PURPOSES[purpose]} connection got {answers}")
            if any(re.search(rb"hostile|hold_\w{20}|127\.0", each.payload) for each in answers):
                raise Broken(f"the refusal of {what} tells too much: {answers}")
    if cluster.status()["revision"] != before:
        raise Broken("somebody without a valid credential has changed something")


def test_every_request_with_a_token_that_is_too_small(cluster):
    """A token for one other key may send nothing else, and a join token may only join (CVE-2026-2652)."""
    prepare(cluster)
    cluster.run("access", "role", "set", "tiny", "get=elsewhere")
    leader, wrong = cluster.leader(), []
    tokens = {token(cluster, "tiny", "--role", "tiny"): FOR_EVERY_TOKEN,
              token(cluster, "--join"): re.compile("cluster, (members|join|certify)")}
    before = cluster.status()["revision"]
    for small, allowed in tokens.items():
        if is_let_in(cluster, leader, CLIENT.but(token=small), CONSENSUS):
            wrong.append("a consensus connection")
        for name, purpose, kind, payload in REQUESTS:
            if purpose == CONSENSUS or NONSENSE.search(name) or allowed.match(name):
                continue
            try:
                with cluster.connect(leader, purpose, CLIENT.but(token=small)) as connection:
                    connection.ask(kind, payload)
                wrong.append(f"{name}: answered")
            except Refused as refusal:
                if refusal.code != PERMISSION_DENIED:
                    wrong.append(f"{name}: {refusal}")
    if wrong or cluster.status()["revision"] != before:
        raise Broken("; ".join(wrong) or "a small token has changed something")


def test_the_list_of_requests_is_whole(cluster):
    """These attacks know every request that a node counts."""
    counted = set(re.findall(r'requests_total\{[^}]*"(\w+\.\w+)"', cluster.run("node", "metrics").stdout.decode()))
    with_own_frames = {"key.range", "key.watch", "key.stopWatch", "chunk.message", "chunk.put", "chunk.get",
                       "snapshot.part", "site.poll", "site.chunks", "site.seed", "site.rows", "site.chunk",
                       "backup.object", "acting.bulk"}
    missing = counted - with_own_frames - {each.name.replace(", ", ".") for each in MESSAGES}
    if missing or len(counted) < 50:
        raise Broken(f"of {len(counted)} requests, kinds.py lacks {sorted(missing)}")


def test_guesses_lock_nobody_out(cluster):
    """A token works, however often somebody at its address has guessed its secret (CVE-2025-6004)."""
    node, guess = cluster.nodes[0], CLIENT.but(token=forged(cluster.token))
    with contextlib.ExitStack() as stack:
        for _ in range(200):
            stack.enter_context(secured(plain(node), REQUEST, guess)).sendall(hello(REQUEST, guess))
        with cluster.connect(node) as connection:
            connection.ask(CALL, u32(9000) + call("cluster.members"))


def test_a_false_node_gets_no_token(cluster):
    """The program says nothing to a node that only shows copies of the cluster's certificates."""
    node = cluster.nodes[0]
    with Impostor(cluster.identity(node).but(keys=Keys(node, stolen=False)), nothing) as impostor:
        done = cluster.run("key", "get", "k", "--timeout", 5, place=["--endpoint", impostor.endpoint], check=False)
        if not impostor.connections or any(each.purpose for each in impostor.connections) or not done.returncode:
            raise Broken(f"the program did not call, or said hello: {done.stderr}")


def test_one_port_with_one_protocol(cluster):
    """A node listens on one port (CVE-2025-30202), and lets nobody in without TLS 1.3."""
    node, old, files = cluster.nodes[0], tls(), set()
    for each in pathlib.Path(f"/proc/{node.process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            files.add(os.readlink(each))
    rows = [line.split() for table in pathlib.Path("/proc/net").glob("tcp*") for line in table.read_text().splitlines()]
    listening = {row[1] for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in files}
    if listening != {f"0100007F:{address(node.endpoint)[1]:04X}"}:
        raise Broken(f"{node} listens on {listening}")
    old.maximum_version = ssl.TLSVersion.TLSv1_2
    with contextlib.suppress(ssl.SSLError, ConnectionError), old.wrap_socket(plain(node)):
        raise Broken(f"{node} speaks TLS 1.2")
    with Connection.accepted(plain(node)) as connection, contextlib.suppress(Closed):
        connection.greet(hello(REQUEST, CLIENT.at(node.endpoint)))
        raise Broken(f"{node} takes a token without TLS")


@pytest.mark.own_cluster(members=3)
def test_the_disk_of_a_removed_member(cluster):
    """The key of a removed member opens nothing, under its own name or an invented one."""
    leader = cluster.leader()
    gone = next(node for node in cluster.nodes if node is not leader)
    own = cluster.stolen(gone)
    invented = own.but(node=77, configuration=2**62, keys=Keys(gone, stolen=True, number=77))
    with cluster.connect(leader, REQUEST, own) as connection:
        cluster.run("cluster", "remove", gone.number)
        with contextlib.suppress(Closed, Refused):
            connection.ask(CALL, u32(2000) + call("model.list"))
            raise Broken("a removed member goes on with its open connection")
    gone.kill()
    cluster.nodes.remove(gone)
    for identity in (own, invented, CLIENT.but(token="", keys=own.keys)):
        if any(is_let_in(cluster, leader, identity, purpose) for purpose in PURPOSES):
            raise Broken(f"a removed member is let in as node {identity.node}")


def test_another_user_at_the_socket(cluster):
    """The socket in a node's directory lets no other user in, even if its permissions do."""
    if os.geteuid() != 0:
        pytest.skip("only root can act as another user")
    path = next(each for each in cluster.leader().directory.iterdir() if each.is_socket())
    mode = path.stat().st_mode
    if mode & 0o077:
        raise Broken(f"the socket has the mode {mode & 0o777:o}")
    # The process waits for the node's first word, which is the end of the connection for everybody but the owner.
    knock = ("import os, socket, sys; place = os.open(sys.argv[1], os.O_PATH); os.setuid(int(sys.argv[2])); "
             "s = socket.socket(socket.AF_UNIX); s.connect(f'/proc/self/fd/{place}'); s.settimeout(3); s.recv(1)")
    path.chmod(0o666)
    try:
        said = [subprocess.run([sys.executable, "-c", knock, path, user], capture_output=True, text=True).stderr
                for user in ("0", "65534")]
    finally:
        path.chmod(mode)
    if "timed out" not in said[0] or said[1]:
        raise Broken(f"the owner and another user got {said}")
