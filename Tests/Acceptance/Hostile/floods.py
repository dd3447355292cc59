"""Thousands of everything that is allowed: watches, waits, snapshots, uploads, sessions, refusals, long work."""

import os
import subprocess

import pytest

from harness.checks import Broken
from harness.wire import (CALL, CONSENSUS, REQUEST, Closed, Refused, Silence, call, envelope, frame, hello, secured,
                          text, u8, u32, v)

from .readers import FOREVER, STALE, flood, query
from .silence import plain


def frames(requests):
    """Requests in a row, numbered from 1."""
    return b"".join(frame(kind, number, payload) for number, (kind, payload) in enumerate(requests, 1))


def test_twenty_thousand_watches(cluster):
    """Another client's watch delivers its change, or is refused with an error, however many watches there are."""
    crowd = flood(cluster, [(44, FOREVER + query(f"w/{number}") + v(0)) for number in range(1000)], 20)
    try:
        cluster.put("mine", "now")
        for node in cluster.nodes:
            watch = subprocess.Popen([cluster.program, "key", "watch", "mine", "--from", "1", "--count", "1",
                                      "--endpoint", node.endpoint], env=cluster.environment,
                                     stdout=subprocess.PIPE, stderr=subprocess.PIPE, stdin=subprocess.DEVNULL)
            try:
                said, refused = watch.communicate(timeout=25)
            except subprocess.TimeoutExpired:
                watch.kill()
                watch.communicate()
                raise Broken(f"a watch at {node} said nothing for 25 s") from None
            if b"mine" not in said and not refused:
                raise Broken(f"a watch at {node} ended without its change and without a word")
        cluster.check_memory()
    finally:
        for connection in crowd:
            connection.close()


def test_watches_on_huge_keys(cluster):
    """No key is as long as these. So a node refuses to watch them, and keeps none of them in memory."""
    for node in cluster.nodes:
        with cluster.connect(node) as connection:
            for length in (4_097, 4_000_000):
                try:
                    connection.ask(44, FOREVER + u8(0) + u8(0) + text(b"k" * length) + v(0) * 3, 5)
                except Refused:
                    continue
                raise Broken(f"{node} watches a key of {length} bytes")


def test_watches_over_one_large_deletion(cluster):
    """However many watches begin at a revision that deleted many keys, others read as before."""
    for first in range(0, 6_000, 1_000):
        puts = b"".join(u8(1) + text(f"gone/{first + number}") + text("") + v(0) for number in range(1_000))
        cluster.command(u8(3) + v(0) + v(1_000) + puts + v(0))
    cluster.command(u8(2) + u8(1) + text("gone/"))
    revision = cluster.status()["revision"]
    crowd = flood(cluster, [(44, FOREVER + query("gone/") + v(revision))] * 40, 8)
    try:
        for _ in range(3):
            cluster.serves_users(5)
        cluster.check_memory()
    finally:
        for connection in crowd:
            connection.close()


def test_sixty_snapshots(cluster):
    """A client that asks for state snapshots again and again leaves only a few of them on the disk."""
    node = cluster.nodes[0]
    index = cluster.status()["nodes"][0]["applied"]
    with cluster.connect(node) as connection:
        for number in range(1, 61):
            cluster.put("s", str(number))
            try:
                connection.ask(CALL, u32(2000) + call("node.snapshot", index=index + number), 5)
            except Refused:
                pass
    kept = [each for each in (node.directory / "snapshots").iterdir() if len(each.name) == 64]
    if len(kept) > 3:
        raise Broken(f"{node} keeps {len(kept)} state snapshots")


def test_waits_for_what_never_comes(cluster):
    """A node forgets a request that waits for a later state when its deadline has passed."""
    node, upload, never, soon = cluster.nodes[0], bytes(16), 10**12, u32(50)
    waits = [(CALL, soon + call("node.snapshot", index=never)),
             (CALL, soon + call("node.feedHash", revision=never, index=never)),
             (40, soon + u8(2) + query("x") + v(never)), (56, soon + u8(2) + upload + v(never)),
             (56, soon + u8(4) + upload + v(never) + v(never) + v(0))]
    batch, before = frames(waits * 4000), node.memory_mib()
    for _ in range(3):
        with cluster.connect(node) as connection:
            try:
                connection.send_bytes(batch)
                for _ in range(len(waits) * 4000):
                    connection.receive(2)
            except (Closed, Silence):
                pass
    if node.memory_mib() - before > 100:
        raise Broken(f"60,000 requests that waited for 50 ms left {node.memory_mib() - before} MiB behind")


def test_a_thousand_interrupted_pushes(cluster):
    """Interrupted uploads do not block a new push."""
    with cluster.connect(cluster.leader()) as connection:
        begins = [envelope(u8(8) + os.urandom(16) + text(f"left{number}") + u8(0)) for number in range(1100)]
        connection.send_bytes(frames([(32, u32(10_000) + begin) for begin in begins]))
        for _ in begins:
            connection.receive(20)
    cluster.push("mine")


def test_sessions_without_end(cluster):
    """A client that works keeps its session, however many others open sessions and leave."""
    mine, opened = cluster.random.getrandbits(63) + 1, u8(5)
    cluster.ask(32, envelope(opened, mine))
    with cluster.connect(cluster.leader()) as connection:
        for number in range(1, 5):
            sessions = [cluster.random.getrandbits(63) + 1 for _ in range(20_000)]
            connection.send_bytes(frames([(32, u32(20_000) + envelope(opened, session)) for session in sessions]))
            for _ in sessions:
                connection.receive(20)
            cluster.ask(32, envelope(u8(1) + text("mine") + text("") + v(0), mine, number))


def test_a_transaction_that_reads_everything(cluster):
    """A transaction that would look at twenty million rows is refused or ends soon. Others can write meanwhile."""
    for first in range(0, 20_000, 1000):
        puts = b"".join(u8(1) + text(f"row/{first + n}") + text("") + v(0) for n in range(1000))
        cluster.command(u8(3) + v(0) + v(1000) + puts + v(0))
    counts = (u8(3) + query("row/", flags=4)) * 1024
    with cluster.connect(cluster.leader()) as connection:
        connection.send(32, u32(1000) + envelope(u8(3) + v(0) + v(1024) + counts + v(0)))
        cluster.put("other", "write", seconds=10)


def test_a_transaction_that_answers_half_a_gigabyte(cluster):
    """A transaction that reads the same large value a thousand times is refused before any node keeps all the answers."""
    cluster.put("large", "x" * 500_000)
    reads = (u8(3) + u8(0) + u8(0) + text("large") + v(0) + v(0)) * 1000
    with cluster.connect(cluster.leader()) as connection:
        connection.send(32, u32(20_000) + envelope(u8(3) + v(0) + v(1000) + reads + v(0)))
        cluster.put("other", "write", seconds=10)
        connection.receive(20)
    cluster.check_memory()


def test_long_questions_of_a_few(cluster):
    """If a few clients ask many long questions at once, the reads of others are still answered soon."""
    for first in range(0, 20_000, 1000):
        puts = b"".join(u8(1) + text(f"row/{first + n}") + text("") + v(0) for n in range(1000))
        cluster.command(u8(3) + v(0) + v(1000) + puts + v(0))
    crowd = flood(cluster, [(40, FOREVER + STALE + query("row/", flags=4))] * 200, 10)
    try:
        for node in cluster.nodes:
            cluster.read(node, "mine")
    finally:
        for connection in crowd:
            connection.close()


def refused_hellos(cluster):
    """Hellos that strangers, old builds and misled members might send."""
    member = cluster.identity(cluster.nodes[0])
    return [b"GET / HTTP/1.1\r\n\r\n", hello(REQUEST)[:-1] + b"?", hello(9), hello(REQUEST, target=99),
            hello(REQUEST, member.but(cluster="another")), hello(CONSENSUS, member.but(node=77)),
            hello(REQUEST) + frame(32, 1, checksum=1)]


def be_refused(cluster, node, rounds):
    for data in refused_hellos(cluster) * rounds:
        with secured(plain(node)) as connection:
            connection.sendall(data)


def test_refused_connections_fill_no_log(cluster):
    """The log counts what strangers do wrong, and does not mention it a thousand times."""
    node = cluster.nodes[0]
    before = node.log.stat().st_size
    be_refused(cluster, node, 200)
    cluster.check_service()
    grown = node.log.stat().st_size - before
    if grown > 100_000:
        raise Broken(f"1,400 refused connections wrote {grown >> 10} KiB to the log")


@pytest.mark.own_cluster(unread=True)
def test_nobody_reads_the_log(cluster):
    """A node goes on even if its standard error is a full pipe."""
    leader = cluster.leader()
    be_refused(cluster, leader, 100)
    cluster.read(leader, "any")
    cluster.serves_users(3)
