#!/usr/bin/env python3
"""An S3 server in memory that fails on demand. It checks signatures and checksums, and has one bucket.

    liar = Liar()                      # Liar(certificate=PEM, key=PEM) speaks TLS
    run(["holdfast", ..., liar.url("prefix")], env={**os.environ, **liar.environment})
    liar.hook = lambda request: "lose" if request.method == "PUT" else None
    liar.stop()

The hook gets each genuine `Request` before it is carried out, on the request's own thread. It may block. It returns
None, or a fault:

    "lose"                  PUT, DELETE: answers with success and changes nothing
    "cut", "flip"           PUT stores, and GET sends, half of the bytes, or one wrong bit
    "hang-up"               closes the connection and changes nothing
    "store-then-hang-up"    does the work, and closes the connection without an answer
    "close"                 answers, and then closes the connection without saying so
    "silence"               never answers
    "stale"                 LIST: shows the objects as they were before the last change
    "deny-keys"             DELETE of a batch: answers 200 with an error for each key
    "expired", "full", "denied", "slow-down", "internal", or (status, S3 error code)
    bytes                   sends exactly these bytes, and closes the connection

With `liar.keeps_versions = True` it remembers what each change replaced. Keys in `liar.archived` are listed as GLACIER,
and can be read only if they are in `liar.thawed` too. The bucket may stand in the path or in the host name.

These settings imitate other servers:

    names_versions = True   sends x-amz-version-id without keeping versions, as Cloudflare R2 does
    denies_missing = True   answers 403 for a key that does not exist, as older Ceph does with a policy for a prefix
    knows_sha256 = False    refuses x-amz-checksum-sha256, as Backblaze B2 did
    expiry_rule = ID        announces in x-amz-expiration that this rule expires the object
    lifecycle = XML         has these rules. The question for them reaches neither the hook nor the log.

As a program, `liar.py [CERTIFICATE KEY]` prints its port. Each line of its input is then Python code, with `liar` and
`faults(...)` at hand, and is answered with one line. It ends with its input.
"""

import base64
import calendar
import dataclasses
import functools
import hashlib
import hmac
import http.server
import re
import ssl
import sys
import threading
import time
import urllib.parse
from xml.sax.saxutils import escape

ERRORS = {
    "expired": (400, "ExpiredToken"), "full": (507, "InsufficientStorage"), "denied": (403, "AccessDenied"),
    "slow-down": (503, "SlowDown"), "internal": (500, "InternalError"),
}


@dataclasses.dataclass
class Request:
    """Names are whole keys in the bucket: they begin with the prefix of the URL."""
    method: str  # GET, PUT, DELETE or LIST
    name: str = ""  # GET and PUT; for DELETE the first of `names`
    names: list = dataclasses.field(default_factory=list)  # DELETE
    prefix: str = ""  # LIST
    body: bytes = dataclasses.field(default=b"", repr=False)  # empty in the log
    is_conditional: bool = False  # PUT with If-None-Match
    version: str = ""  # GET of an old version
    range: str = ""  # GET of some bytes: "bytes=0-15"
    host: str = ""
    region: str = ""
    token: str = dataclasses.field(default="", repr=False)
    number: int = 0  # the first request has 1
    source: str = ""  # the client's address
    seconds: float = 0  # its arrival, by time.monotonic
    message: tuple = dataclasses.field(default=(), repr=False, compare=False)  # (method, target, headers, body)


class Liar:
    bucket, access_key, secret_key = "bucket", "liar", "liar-secret"

    def __init__(self, certificate=None, key=None):
        self.objects = {}  # key → bytes
        self.keeps_versions, self.versions = False, []  # (key, time, bytes or None), oldest first
        self.archived, self.thawed = set(), set()
        self.names_versions, self.denies_missing, self.knows_sha256 = False, False, True
        self.expiry_rule, self.lifecycle = None, ""
        self.requests = []
        self.hook = None
        self.page_size = 1000
        self.skew_seconds = 0  # how far this server's clock is ahead
        self.connections = 0  # how many were accepted
        self.environment = {"AWS_ACCESS_KEY_ID": self.access_key, "AWS_SECRET_ACCESS_KEY": self.secret_key}
        self.lock, self.stopped = threading.Lock(), threading.Event()
        self.before_change = {}  # the sizes that the last change replaced; None for a new key
        self.certificate, self.tls = certificate, None
        if certificate:
            self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self.tls.load_cert_chain(certificate, key)
        self.server = Server(("127.0.0.1", 0), Handler)
        self.server.liar, self.port = self, self.server.server_address[1]
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    def url(self, prefix=""):
        scheme, ca = ("https", f"&ca={self.certificate}") if self.tls else ("http", "")
        return f"s3://{self.bucket}/{prefix}".rstrip("/") + f"?endpoint={scheme}://127.0.0.1:{self.port}{ca}"

    def stop(self):
        self.stopped.set()
        self.server.shutdown()
        self.server.server_close()

    def change(self, changes):
        self.before_change = {key: len(self.objects[key]) if key in self.objects else None for key in changes}
        for key, body in changes.items():
            self.objects.pop(key, None) if body is None else self.objects.update({key: body})
            if self.keeps_versions:
                self.versions.append((key, time.time(), body))

    def carry_out(self, request, fault, query):
        """The status, and the body or the error code. A subclass may return the bytes of a whole answer."""
        if request.version:
            return 200, self.versions[int(request.version)][2]
        if "versioning" in query:
            status = "<Status>Suspended</Status>" if self.versions else ""
            status = "<Status>Enabled</Status>" if self.keeps_versions else status
            return 200, f"<VersioningConfiguration>{status}</VersioningConfiguration>".encode()
        if "versions" in query:
            return 200, self.list_versions(request.prefix, query)
        if request.method == "GET" and request.name in self.archived - self.thawed:
            return 403, "InvalidObjectState"
        if request.method == "GET" and self.denies_missing and request.name not in self.objects:
            return 403, "AccessDenied"
        if request.method == "GET":
            return (200, spoil(self.objects[request.name], fault)) if request.name in self.objects else (404, "NoSuchKey")
        if request.method == "PUT":
            if request.is_conditional and request.name in self.objects:
                return 412, "PreconditionFailed"
            if fault != "lose":
                self.change({request.name: spoil(request.body, fault)})
            return 200, b""
        if request.method == "DELETE":
            denied = request.names if fault == "deny-keys" else []
            if fault != "lose" and not denied:
                self.change(dict.fromkeys(request.names))
            errors = "".join(f"<Error><Key>{key}</Key><Code>AccessDenied</Code></Error>" for key in denied)
            return (200, f"<DeleteResult>{errors}</DeleteResult>".encode()) if "delete" in query else (204, b"")
        sizes = {key: len(body) for key, body in list(self.objects.items())}
        sizes.update(self.before_change if fault == "stale" else {})
        after = base64.b64decode(query.get("continuation-token", "")).decode()
        keys = sorted(key for key, size in sizes.items() if size is not None and key.startswith(request.prefix) and key > after)
        page, more = keys[:self.page_size], len(keys) > self.page_size
        text = "".join(f"<Contents><Key>{escape(key)}</Key><Size>{sizes[key]}</Size><StorageClass>"
                       f"{'GLACIER' if key in self.archived else 'STANDARD'}</StorageClass></Contents>" for key in page)
        if more:
            text += f"<NextContinuationToken>{base64.b64encode(page[-1].encode()).decode()}</NextContinuationToken>"
        return 200, f"<ListBucketResult><IsTruncated>{str(more).lower()}</IsTruncated>{text}</ListBucketResult>".encode()

    def list_versions(self, prefix, query):
        """A version's ID is its place in `versions`. Each key has its newest version first."""
        after = (query.get("key-marker", ""), -int(query.get("version-id-marker", 0)))
        rest = sorted((key, -number) for number, (key, _, _) in enumerate(self.versions)
                      if key.startswith(prefix) and (key, -number) > after)
        page, more, text = rest[:self.page_size], len(rest) > self.page_size, ""
        for key, negative in page:
            _, moment, body = self.versions[-negative]
            stamp = time.strftime("%FT%T", time.gmtime(moment)) + f".{int(moment % 1 * 1000):03}Z"
            kind, size = ("DeleteMarker", "") if body is None else ("Version", f"<Size>{len(body)}</Size>")
            text += (f"<{kind}><Key>{escape(key)}</Key><VersionId>{-negative}</VersionId>"
                     f"<LastModified>{stamp}</LastModified>{size}</{kind}>")
        if more:
            text += f"<NextKeyMarker>{page[-1][0]}</NextKeyMarker>"
            text += f"<NextVersionIdMarker>{-page[-1][1]}</NextVersionIdMarker>"
        return f"<ListVersionsResult><IsTruncated>{str(more).lower()}</IsTruncated>{text}</ListVersionsResult>".encode()


def spoil(body, fault):
    middle = len(body) // 2
    if fault == "flip" and body:
        return body[:middle] + bytes([body[middle] ^ 1]) + body[middle + 1:]
    return body[:middle] if fault == "cut" else body


def part(body, wanted):
    """The answer to a GET with the header `Range: bytes=FIRST-LAST`."""
    first, last = map(int, wanted.removeprefix("bytes=").split("-"))
    last = min(last, len(body) - 1)
    return (206, body[first:last + 1], f"bytes {first}-{last}/{len(body)}") if first <= last else (416, "InvalidRange")


@functools.cache
def signing_key(secret_key, scope):
    key = f"AWS4{secret_key}".encode()
    for part in scope.split("/"):
        key = hmac.digest(key, part.encode(), "sha256")
    return key


@functools.cache
def seconds_of(date):
    return calendar.timegm(time.strptime(date, "%Y%m%dT%H%M%SZ"))


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def finish_request(self, connection, address):
        with self.liar.lock:
            self.liar.connections += 1
        if not self.liar.tls:
            return super().finish_request(connection, address)
        with self.liar.tls.wrap_socket(connection, server_side=True) as wrapped:
            super().finish_request(wrapped, address)

    def handle_error(self, connection, address):
        if not isinstance(sys.exc_info()[1], OSError):  # Tests kill clients on purpose.
            super().handle_error(connection, address)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True
    # The head and the body of an answer leave in one piece, when the request has been served.
    wbufsize = 1 << 16

    def log_message(self, *arguments):
        pass

    def parse_request(self):
        """The standard library reads headers with its parser for e-mail, which takes longer than all the rest."""
        self.command, self.path, self.request_version = self.raw_requestline.decode("latin-1").split()
        self.requestline, self.headers = self.path, {}
        while line := self.rfile.readline().decode("latin-1").strip():
            name, _, value = line.partition(":")
            name, value = name.lower(), value.strip()
            self.headers[name] = f"{self.headers[name]},{value}" if name in self.headers else value
        self.close_connection = self.headers.get("connection") == "close"
        if self.headers.get("expect") == "100-continue":
            self.handle_expect_100()
            self.wfile.flush()
        return True

    def date_time_string(self, timestamp=None):
        return super().date_time_string(time.time() + self.server.liar.skew_seconds)

    def serve(self):
        liar, length = self.server.liar, int(self.headers.get("content-length", 0))
        body = self.rfile.read(length)
        if len(body) < length or liar.stopped.is_set():
            return self.hang_up()
        path, _, query = self.path.partition("?")
        query = dict(urllib.parse.parse_qsl(query, keep_blank_values=True))
        host = self.headers.get("host", "")
        whole = (f"/{liar.bucket}" if host.startswith(liar.bucket + ".") else "") + urllib.parse.unquote(path)
        bucket, _, name = whole[1:].partition("/")
        if error := self.flaw(path, query, body) or (bucket != liar.bucket and (404, "NoSuchBucket")):
            return self.answer(*error)
        if "lifecycle" in query:
            rules = f"<LifecycleConfiguration>{liar.lifecycle}</LifecycleConfiguration>".encode()
            return self.answer(*((200, rules) if liar.lifecycle else (404, "NoSuchLifecycleConfiguration")))
        if self.command in ("POST", "DELETE"):
            names = [name] if name else re.findall("<Key>(.*?)</Key>", body.decode())
            if not 1 <= len(names) <= 1000:
                return self.answer(400, "MalformedXML")
            request = Request("DELETE", name=names[0], names=names)
        elif name:
            request = Request(self.command, name=name, body=body, is_conditional="if-none-match" in self.headers)
        else:
            request = Request("LIST", prefix=query.get("prefix", ""))
        request.version, request.host = query.get("versionId", ""), host
        request.range = self.headers.get("range", "")
        request.region = self.headers["authorization"].split("/")[2]
        request.token = self.headers.get("x-amz-security-token", "")
        request.message = (self.command, self.path, self.headers, body)
        with liar.lock:
            request.number = len(liar.requests) + 1
            request.source, request.seconds = self.client_address[0], time.monotonic()
            liar.requests.append(dataclasses.replace(request, body=b"", message=()))
        hook = liar.hook
        fault = hook(request) if hook else None
        if isinstance(fault, tuple) or fault in ERRORS:
            return self.answer(*ERRORS.get(fault, fault))
        if fault == "silence":
            liar.stopped.wait()
        if isinstance(fault, bytes):
            self.wfile.write(fault)
        if isinstance(fault, bytes) or fault in ("hang-up", "silence"):
            return self.hang_up()
        if fault not in (None, "lose", "cut", "flip", "store-then-hang-up", "close", "stale", "deny-keys"):
            raise ValueError(f"The hook returned {fault!r}, which is no fault.")
        with liar.lock:
            answer = liar.carry_out(request, fault, query)
        if fault != "store-then-hang-up" and isinstance(answer, bytes):
            self.wfile.write(answer)
        elif fault != "store-then-hang-up":
            self.answer(*(part(answer[1], request.range) if request.range and answer[0] == 200 else answer))
        if fault in ("store-then-hang-up", "close"):
            self.hang_up()

    do_GET = do_PUT = do_POST = do_DELETE = serve

    def hang_up(self):
        self.close_connection = True

    def answer(self, status, body, content_range=None):
        body = f"<Error><Code>{body}</Code></Error>".encode() if isinstance(body, str) else body
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        if content_range:
            self.send_header("Content-Range", content_range)
        liar = self.server.liar
        if (liar.keeps_versions or liar.names_versions) and self.command == "PUT" and status == 200:
            self.send_header("x-amz-version-id", str(len(liar.versions) - 1))
        if liar.expiry_rule and "?" not in self.path and status in (200, 206):
            self.send_header("x-amz-expiration", f'expiry-date="Fri, 21 Dec 2040 00:00:00 GMT", rule-id="{liar.expiry_rule}"')
        self.end_headers()
        self.wfile.write(body)

    def flaw(self, path, query, body):
        """The error that the request has earned by its signature, its time or its checksums, if any."""
        liar, header = self.server.liar, lambda name: self.headers.get(name, "")
        found = re.fullmatch(r"AWS4-HMAC-SHA256 Credential=(.+?)/(.+), ?SignedHeaders=(.+), ?Signature=(.+)", header("authorization"))
        if not found or found[1] != liar.access_key:
            return 403, "InvalidAccessKeyId"
        _, scope, names, signature = found.groups()
        request = "\n".join([
            self.command, path, "&".join(f"{k}={urllib.parse.quote(v, safe='')}" for k, v in sorted(query.items())),
            "".join(f"{name}:{header(name)}\n" for name in names.split(";")), names, header("x-amz-content-sha256")])
        text = f"AWS4-HMAC-SHA256\n{header('x-amz-date')}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
        if hmac.digest(signing_key(liar.secret_key, scope), text.encode(), "sha256").hex() != signature:
            return 403, "SignatureDoesNotMatch"
        if abs(seconds_of(header("x-amz-date")) - time.time() - liar.skew_seconds) > 900:
            return 403, "RequestTimeTooSkewed"
        digest = hashlib.sha256(body).digest()
        if header("x-amz-content-sha256") != digest.hex():
            return 400, "XAmzContentSHA256Mismatch"
        if header("x-amz-checksum-sha256") and not liar.knows_sha256:
            return 400, b"<Error><Code>InvalidArgument</Code><Message>Unsupported header 'x-amz-checksum-sha256'</Message></Error>"
        if self.command in ("PUT", "POST"):
            name, digest = ("content-md5", hashlib.md5(body).digest()) if header("content-md5") else ("x-amz-checksum-sha256", digest)
            if header(name) != base64.b64encode(digest).decode():
                return 400, "BadDigest"
        if self.command == "PUT" and liar.keeps_versions and not header("content-md5") and header("x-amz-sdk-checksum-algorithm") != "SHA256":
            return 400, "InvalidRequest"  # as with an object lock
        return None


if __name__ == "__main__":
    liar = Liar(*sys.argv[1:])

    def faults(*queue):
        """Gives these faults to the next requests, one each, and empties the log."""
        rest = iter(queue)
        liar.hook, liar.requests = lambda request: next(rest, None), []

    print(liar.port, flush=True)
    for line in sys.stdin:
        try:
            code = compile(line, "input", "eval")
        except SyntaxError:
            code = compile(line, "input", "exec")
        print(eval(code), flush=True)
