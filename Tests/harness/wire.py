"""Holdfast's wire protocol, written from Docs/Reference/WireProtocol.md alone.

A Connection sends what it is told to, right or wrong, as a client or under a member's name. It blocks, and every wait
has a deadline.
"""

import functools
import hashlib
import json
import socket
import ssl
import struct
import time
from dataclasses import dataclass, replace

from harness.checksum import crc32c

CONSENSUS, REQUEST, BULK = 1, 2, 3
PURPOSES = {CONSENSUS: "consensus", REQUEST: "request", BULK: "bulk"}
HELLO, WELCOME, REFUSAL = 1, 2, 3
SUCCESS, FAILURE, EVENT = 17, 18, 19
# A request that its payload names.
CALL = 46
MORE, PARTLY_SUMMED = 1, 2
# The administrator's token for each node's address.
TOKENS = {}


class Closed(Exception):
    """The node closed the connection, or refused it."""


class Silence(Exception):
    """No frame came in time."""


class Refused(Exception):
    """The node answered a request with a failure."""

    def __init__(self, payload):
        self.code = payload[0]
        reader = Reader(payload[1:])
        self.message = reader.text16()
        self.details = {reader.text16(): reader.text16() for _ in range(reader.u16())}
        super().__init__(f"{self.message} [code {self.code}]")


# --- numbers and texts -----------------------------------------------------------------------------------------------

def u8(value): return struct.pack("<B", value)
def u16(value): return struct.pack("<H", value)
def u32(value): return struct.pack("<I", value)
def u64(value): return struct.pack("<Q", value)


def v(value):
    """A varint: seven bits a byte, low bits first."""
    out = bytearray()
    while value >= 0x80:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


def text(value):
    """`str` and `text` of DataFormat.md: a varint with the number of bytes before them."""
    data = value.encode() if isinstance(value, str) else bytes(value)
    return v(len(data)) + data


def text16(value):
    """`text` of the handshake and of failures: a u16 with the number of bytes before them."""
    data = value.encode() if isinstance(value, str) else bytes(value)
    return u16(len(data)) + data


def call(name, /, **fields):
    """What follows the timeout of a named request: its name, that the answer must be linearizable, and its input."""
    return u8(len(name)) + name.encode() + u8(0) + json.dumps(fields).encode()


def envelope(command, session=0, number=0):
    """A command; with a session, its number there, which is also the lowest one without an answer."""
    return u8(1) + u64(session) + u64(number) * 2 + u64(0) + command


class Reader:
    """Reads an answer from its beginning."""

    def __init__(self, data):
        self.data, self.at = bytes(data), 0

    def take(self, count):
        if self.at + count > len(self.data):
            raise ValueError(f"an answer of {len(self.data)} bytes ends before its fields do")
        self.at += count
        return self.data[self.at - count:self.at]

    def u8(self): return self.take(1)[0]
    def u16(self): return struct.unpack("<H", self.take(2))[0]
    def u32(self): return struct.unpack("<I", self.take(4))[0]
    def u64(self): return struct.unpack("<Q", self.take(8))[0]
    def text(self): return self.take(self.v())
    def text16(self): return self.take(self.u16()).decode(errors="replace")

    def v(self):
        value = shift = 0
        while True:
            byte = self.u8()
            value |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return value


# --- frames ----------------------------------------------------------------------------------------------------------

@functools.lru_cache(maxsize=1024)  # The same ones go to every node.
def frame(kind, number=0, payload=b"", flags=0, summed=0, length=None, magic=b"HF", layout=1, checksum=None):
    """The bytes of a frame. `length` announces another payload than the one that follows."""
    length = len(payload) if length is None else length
    head = magic + struct.pack("<BBIQ", layout, kind, length, number)
    tail = struct.pack("<HH", flags, summed)
    if checksum is None:
        checksum = crc32c(payload[:summed] if flags & PARTLY_SUMMED else payload, crc32c(head + tail))
    return head + u32(checksum) + tail + payload


@dataclass
class Frame:
    kind: int
    number: int
    flags: int
    payload: bytes


# --- who one says one is ---------------------------------------------------------------------------------------------

@dataclass
class Identity:
    """What a hello and a welcome say about their sender. This one is a client's."""
    role: int = 2
    feature: int = 1
    bootstrap: bytes = bytes(32)
    lineage: bytes = bytes(16)
    node: int = 0
    incarnation: bytes = bytes(16)
    cluster: str = ""
    endpoint: str = ""
    configuration: int | None = None
    # How the sender proves it. A client without any shows the administrator's token.
    token: str | None = None
    keys: object = None

    def at(self, endpoint):
        return self.but(token=TOKENS[endpoint]) if (self.role, self.token, self.keys) == (2, None, None) else self

    def encoded(self):
        return (u8(self.role) + u32(self.feature) + self.bootstrap + self.lineage + u64(self.node) + self.incarnation
                + text16(self.cluster) + text16(self.endpoint)
                + (b"" if self.configuration is None else u64(self.configuration)))

    @staticmethod
    def read(reader):
        return Identity(reader.u8(), reader.u32(), reader.take(32), reader.take(16), reader.u64(), reader.take(16),
                        reader.text16(), reader.text16(), reader.u64() if reader.at < len(reader.data) else None)

    def but(self, **changes):
        return replace(self, **changes)


CLIENT = Identity()


def hello(purpose, identity=CLIENT, target=0, oldest=1, newest=1):
    return frame(HELLO, payload=u8(oldest) + u8(newest) + u8(purpose) + u64(target) + text16(identity.token or "")
                 + identity.encoded())


# --- connections -----------------------------------------------------------------------------------------------------

def address(endpoint):
    host, port = endpoint.rsplit(":", 1)
    return host, int(port)


def tls(side=ssl.PROTOCOL_TLS_CLIENT, protocol="holdfast/1"):
    """Settings that accept any certificate."""
    context = ssl.SSLContext(side)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols([protocol])
    return context


ANONYMOUS = tls()
# The node prefers this curve. If a client begins with another one, the node makes it begin again.
ANONYMOUS.set_ecdh_curve("prime256v1")


def preamble(purpose): return b"" if purpose == REQUEST else b"HF\2" + u8(purpose)


def secured(connected, purpose=REQUEST, identity=CLIENT):
    """Shakes hands on a socket. Whoever has a token shows its pass."""
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connected.sendall(preamble(purpose))
    name = hashlib.sha256(identity.token[-92:-49].encode()).hexdigest()[:16] + ".holdfast" if identity.token else None
    return (identity.keys.client if identity.keys else ANONYMOUS).wrap_socket(connected, server_hostname=name)


class Connection:
    """A connection to a node that has said welcome. `peer` is who the node says it is."""

    def __init__(self, endpoint, purpose=REQUEST, identity=CLIENT, target=0, receive_bytes=None, seconds=10):
        self.socket = socket.socket()
        # Thousands of connections from the nodes' own address could use up the port of a node that is being restarted.
        self.socket.bind(("127.0.0.2", 0))
        if receive_bytes:  # Before the connect: it decides how large the window may become.
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_bytes)
        self.purpose = purpose
        self.received = bytearray()
        self.number = 0
        self.peer = None
        try:
            self.socket.settimeout(seconds)
            self.socket.connect(address(endpoint))
            identity = identity.at(endpoint)
            self.socket = secured(self.socket, purpose, identity)
            self.greet(hello(purpose, identity, target), seconds)
        except (OSError, Closed, Silence) as error:
            self.close()
            raise error if isinstance(error, (Closed, Silence)) else Closed(str(error)) from None

    @classmethod
    def accepted(cls, connected):
        """A socket on which nobody has said hello yet."""
        self = cls.__new__(cls)
        self.socket, self.purpose, self.received, self.number, self.peer = connected, None, bytearray(), 0, None
        return self

    def greet(self, bytes_of_hello, seconds=10):
        """Sends a hello and reads the welcome, which says who the node is."""
        self.send_bytes(bytes_of_hello)
        answer = self.receive(seconds)
        if answer.kind != WELCOME:
            reader = Reader(answer.payload)
            raise Closed(f"refused with code {reader.u16()}: {reader.text16()}")
        self.peer = Identity.read(Reader(answer.payload[1:]))

    def send_bytes(self, data, seconds=20):
        try:
            self.socket.settimeout(seconds)
            self.socket.sendall(data)
        except TimeoutError:
            raise Silence("the node does not take what it is sent") from None
        except OSError as error:
            raise Closed(str(error)) from None

    def send(self, kind, payload=b"", number=None, flags=0):
        """Sends one frame and returns its id."""
        if number is None:
            self.number += 1
            number = self.number
        # A chunk's name is its checksum. So the checksum of a frame covers only the beginning of a long payload.
        summed = 128 if len(payload) > 1 << 20 else 0
        self.send_bytes(frame(kind, number, payload, flags | (PARTLY_SUMMED if summed else 0), summed))
        return number

    def receive(self, seconds=10):
        """The next frame."""
        deadline = time.monotonic() + seconds
        head = self._take(24, deadline)
        kind, length, number = struct.unpack("<BIQ", head[3:16])
        flags = struct.unpack("<H", head[20:22])[0]
        return Frame(kind, number, flags, self._take(length, deadline))

    def _take(self, count, deadline):
        while len(self.received) < count:
            left = deadline - time.monotonic()
            if left <= 0:
                raise Silence("the node does not answer")
            try:
                self.socket.settimeout(left)
                data = self.socket.recv(1 << 18)
            except TimeoutError:
                continue
            except OSError as error:
                raise Closed(str(error)) from None
            if not data:
                raise Closed("the node closed the connection")
            self.received += data
        taken = bytes(self.received[:count])
        del self.received[:count]
        return taken

    def ask(self, kind, payload, seconds=10):
        """Sends a request and returns the body of its answer."""
        number = self.send(kind, payload)
        deadline = time.monotonic() + seconds
        while True:
            answer = self.receive(max(deadline - time.monotonic(), 0.001))
            if answer.number != number:
                continue
            if answer.kind == FAILURE:
                raise Refused(answer.payload)
            return answer.payload

    def close(self):
        self.socket.close()

    def __enter__(self): return self
    def __exit__(self, *_): self.close()
