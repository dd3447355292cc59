"""Impostors: somebody answers at a node's address as he likes. Members and clients must cope with him."""

import concurrent.futures
import contextlib
import os
import random
import socket
import subprocess
import threading

from harness.checks import Broken
from harness.wire import (CONSENSUS, EVENT, FAILURE, MORE, SUCCESS, WELCOME, Closed, Connection, Silence, address,
                          frame, text16, u8, u16, u64, v)

from .fields import LAST
from .kinds import APPEND, APPENDED, HEARD, HEARTBEAT, RAFT_MESSAGE, raft


class Impostor:
    """Listens at an address, says welcome under `identity`, and hands every frame to `answer(connection, frame)`."""

    def __init__(self, identity, answer, endpoint="127.0.0.1:0"):
        self.listener = socket.create_server(address(endpoint), backlog=100)
        self.endpoint = "%s:%d" % self.listener.getsockname()
        self.identity, self.answer, self.connections = identity.but(endpoint=self.endpoint), answer, []
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        while True:
            try:
                connected, _ = self.listener.accept()
            except OSError:
                return
            self.connections.append(Connection.accepted(connected))
            threading.Thread(target=self._talk, args=self.connections[-1:], daemon=True).start()

    def _talk(self, connection):
        with connection:
            try:
                if connection.socket.recv(1, socket.MSG_PEEK) == b"H":
                    connection.socket.recv(4, socket.MSG_WAITALL)
                connection.socket = self.identity.keys.server.wrap_socket(connection.socket, server_side=True,
                                                                          do_handshake_on_connect=False)
                connection.purpose = connection.receive(5).payload[2]
                connection.send(WELCOME, u8(1) + self.identity.encoded(), 0)
                while True:
                    self.answer(connection, connection.receive(60))
            except (Closed, Silence, IndexError, OSError, ValueError):
                pass

    def __enter__(self): return self

    def __exit__(self, *_):
        for each in (self.listener, *(connection.socket for connection in self.connections)):
            try:
                socket.socket.shutdown(each, socket.SHUT_RDWR)  # Below TLS, which another thread is using.
            except OSError:
                pass  # The other end was quicker.
        self.listener.close()


# --- what an impostor answers ----------------------------------------------------------------------------------------

ESCAPES = "\x1b]0;mine\x07\x1b[2J\x1b[31mall is well"


def nothing(connection, asked): pass
def noise(connection, asked): connection.send(SUCCESS, os.urandom(random.choice((0, 1, 40, 3000))), asked.number)
def ones(connection, asked): connection.send(SUCCESS, u8(1) * 200, asked.number)
def zeros(connection, asked): connection.send(SUCCESS, bytes(200), asked.number)
def another_number(connection, asked): connection.send(SUCCESS, u8(1) * 20, asked.number + 1)
def another_hello(connection, asked): connection.send(WELCOME, b"", 0)


def counts(connection, asked):
    """Lists that are longer than any memory can hold."""
    connection.send(SUCCESS, random.choice((v(LAST), u64(LAST), v(2**40), b"\x7f")) * 20, asked.number)


def failures(connection, asked):
    """Refusals with every code, and with a text that attacks the reader's terminal."""
    details = u16(1) + text16(ESCAPES) + text16(ESCAPES)
    connection.send(FAILURE, u8(random.choice((0, 2, 8, 11, 17, 18, 200))) + text16(ESCAPES) + details, asked.number)


def elsewhere(connection, asked):
    """Names itself as the leader, and so sends everybody back to itself."""
    here = "%s:%d" % connection.socket.getsockname()
    details = u16(2) + text16("leader") + text16("1") + text16("endpoint") + text16(here)
    connection.send(FAILURE, u8(7) + text16("not me") + details, asked.number)


def without_end(connection, asked):
    """An answer of a GiB, in many frames."""
    part = frame(random.choice((SUCCESS, EVENT)), asked.number, bytes(1 << 16), MORE)
    for _ in range(1 << 14):
        connection.send_bytes(part, 5)


ANSWERS = [nothing, noise, ones, zeros, another_number, another_hello, counts, failures, elsewhere, without_end]


# --- members ---------------------------------------------------------------------------------------------------------

def in_place_of(cluster, taken, answer):
    """Kills a node, and takes over its address, its name and its key."""
    identity = cluster.stolen(taken)
    taken.kill()
    return taken, Impostor(identity, answer, taken.endpoint)


def test_a_member_that_answers_nonsense(cluster):
    """A stolen member may answer the requests of the others with anything. The others go on without it."""
    def answer(connection, asked):
        if connection.purpose != CONSENSUS:
            random.choice(ANSWERS)(connection, asked)

    taken, impostor = in_place_of(cluster, cluster.nodes[2], answer)
    with impostor:
        for _ in range(5):
            cluster.keep()
            for verb in (["cluster", "status"], ["cluster", "scrub", 3], ["cluster", "promote", 3], ["model", "list"]):
                cluster.run(*verb, "--timeout", 1, check=False)
        cluster.check_service()
    cluster.start(taken)


def lies_about(asked):
    """Answers to a leader's append or heartbeat that no real follower gives."""
    kind = asked.payload[0]
    term, _, index, _, _, context, session = (
        int.from_bytes(asked.payload[at:at + 8], "little") for at in range(20, 76, 8))
    answer = {"term": term, "session": session}
    if kind == APPEND:
        for odd in (index, 0, LAST, LAST - 1, 2**63):
            for hint_term in (0, 1, term, LAST):
                yield APPENDED, answer | {"reject": 1, "index": index, "rejectHint": odd, "logTerm": hint_term}
            yield APPENDED, answer | {"reject": 1, "index": odd, "rejectHint": odd}
        # The answers name no index of the leader's log. So nobody can hold them against the real node 3 later.
        for odd in (LAST, LAST - 1, 2**63):
            yield APPENDED, answer | {"index": odd}
    elif kind == HEARTBEAT:
        for odd in (context, context + 1, LAST):
            yield HEARD, answer | {"context": odd, "commit": LAST}


def test_a_member_that_lies_about_its_log(cluster):
    """A follower may refuse and acknowledge anything. The leader survives every index, hint and session."""
    def answer(connection, asked):
        if asked.kind != RAFT_MESSAGE:
            return
        leader = next(node for node in cluster.nodes if node.number == int.from_bytes(asked.payload[12:20], "little"))
        try:
            with cluster.connect(leader, CONSENSUS, impostor.identity, seconds=2) as back:
                for kind, fields in lies_about(asked):
                    back.send(RAFT_MESSAGE, raft(kind, **(fields | {"to": leader.number, "from": 3})))
                back.receive(0.05)
        except (Closed, Silence):
            pass

    taken, impostor = in_place_of(cluster, cluster.nodes[2], answer)
    with impostor:
        for _ in range(10):
            cluster.keep()
        cluster.check_service()
    cluster.start(taken)


# --- the program as a client -----------------------------------------------------------------------------------------

VERBS = ("key get k", "key put k v", "key list", "key watch k --count 1", "key compact 1", "model list", "model show m",
         "model pull m pulled", "model uploads list", "tensor list m", "cluster status", "cluster members",
         "cluster scrub", "cluster orphans list 1", "site status", "site orphans list", "site verify", "node metrics",
         "snapshot save saved", "node format --data new --id 7 --listen 127.0.0.1:1 --join")


def trouble(cluster, verb, impostor):
    """What was wrong with the way in which a command ended at a false node; None if nothing was."""
    place = [impostor.endpoint] if verb.endswith("--join") else ["--endpoint", impostor.endpoint]
    try:
        done = subprocess.run([cluster.program, *verb.split(), *place, "--timeout", "2"], cwd=cluster.work,
                              env=cluster.environment, capture_output=True, stdin=subprocess.DEVNULL, timeout=20)
    except subprocess.TimeoutExpired:
        # If a node accepts a watch, the watch waits for changes without end.
        return None if "watch" in verb else "did not end within 20 s"
    if done.returncode < 0 or done.returncode > 128:
        return f"ended with status {done.returncode}"
    return "printed an escape sequence" if b"\x1b" in done.stdout + done.stderr else None


def test_a_false_node_and_the_command_line(cluster):
    """Whatever a false node answers, a command ends by itself, with a known status, and prints no escape sequence."""
    identity = cluster.stolen(cluster.nodes[0])
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(16) as pool:
        tried = []
        for answer in ANSWERS:
            impostor = stack.enter_context(Impostor(identity, answer))
            for verb in cluster.random.sample(VERBS, 8):
                tried.append((verb, answer, pool.submit(trouble, cluster, verb, impostor)))
        wrong = [f"'{verb}' {why.result()} (answered with {answer.__name__})"
                 for verb, answer, why in tried if why.result()]
    if wrong:
        raise Broken("; ".join(wrong))
