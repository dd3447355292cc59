#!/usr/bin/env python3
"""With HOLDFAST_MINIO=FILE, the suites of backups and the bucket run against a real MinIO from conda-forge.

    HOLDFAST_MINIO=counts Tests/Acceptance/run Backups
    HOLDFAST_MINIO=counts Tests/Acceptance/run Bucket -k "not with_its_volumes"     # It removes SeaweedFS's own files.
    Tests/harness/real_minio.py counts                                   # adds up who has answered the requests

`world.liar()` then gives a `Relay`, and `Seaweed()` gives a `MinIO`. Each relay appends its counts to FILE.
Nobody counts the requests that go to a `MinIO` directly.
"""

import collections
import contextlib
import hashlib
import hmac
import http.client
import json
import os
import pathlib
import shutil
import sys
import tempfile
import time
import urllib.parse
from collections.abc import Mapping
from typing import Any, Self
from xml.etree import ElementTree

if __name__ == "__main__":
    sys.dont_write_bytecode = True
    sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from harness.checks import Broken, expect
from harness.clients import find
from harness.liar import Liar, Request, signing_key
from harness.ports import free_ports
from harness.processes import Server
from harness.waits import until

# MINIO_CI_CD allows a drive on the root file system.
SETTINGS = {"MINIO_CI_CD": "on", "MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off", "MINIO_BROWSER": "off"}
# With these faults, an honest server would give another answer.
LIES = ("lose", "cut", "flip", "stale", "deny-keys")


class MinIO:
    """One server with one drive and one bucket, on a free loopback port. Tests use it as they use `Seaweed`."""

    bucket = "bucket"

    def __init__(self, access_key: str, secret_key: str) -> None:
        self.program, self.access_key, self.secret_key = find("minio/minio"), access_key, secret_key
        self.environment = {"AWS_ACCESS_KEY_ID": access_key, "AWS_SECRET_ACCESS_KEY": secret_key}
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-minio-"))
        self.server, self.port = Server(self.directory / "log"), free_ports()[0]
        try:
            self.start()
        except BaseException:
            self.stop()
            raise

    def start(self) -> None:
        """Starts the server, or starts it again with its data. It gets none of the user's variables."""
        own = {"HOME": self.directory, "MINIO_ROOT_USER": self.access_key, "MINIO_ROOT_PASSWORD": self.secret_key}
        self.server.launch([self.program, "server", self.directory / "drive", "--address", f"127.0.0.1:{self.port}"],
                           SETTINGS | own)

        def has_bucket() -> bool:
            expect(self.server.runs, f"MinIO has ended: {self.server.log.read_text()[-1000:]}")
            try:
                self.ask("PUT", statuses=(200, 409))
            except (OSError, Broken):
                return False
            return True
        until("MinIO had its bucket", has_bucket, 90, pause=0.05)

    def url(self, prefix: str = "") -> str:
        return f"s3://{self.bucket}/{prefix}".rstrip("/") + f"?endpoint=http://127.0.0.1:{self.port}"

    def kill(self) -> None:
        self.server.kill()

    def stop(self) -> None:
        self.kill()
        shutil.rmtree(self.directory, ignore_errors=True)

    def send(self, method: str, target: str, headers: Mapping[str, str],
             body: bytes) -> tuple[http.client.HTTPResponse, bytes]:
        """Sends a request that is signed already. Returns the head and the body of the answer."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.connect()
            with contextlib.suppress(ConnectionError):  # MinIO may refuse an upload before it has read the body.
                connection.request(method, target, body or None, headers)
            answer = connection.getresponse()
            return answer, answer.read()

    def ask(self, method: str, name: str = "", query: Mapping[str, str] | None = None, body: bytes = b"",
            statuses: tuple[int, ...] = (200, 204)) -> bytes:
        """Signs and sends a request of the test itself."""
        path = urllib.parse.quote(f"/{self.bucket}/{name}")
        words = urllib.parse.urlencode(sorted((query or {}).items()), quote_via=urllib.parse.quote)
        date, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        headers = {"host": f"127.0.0.1:{self.port}", "x-amz-content-sha256": digest, "x-amz-date": date}
        names, scope = ";".join(headers), f"{date[:8]}/us-east-1/s3/aws4_request"
        request = "\n".join([method, path, words, *map(":".join, headers.items()), "", names, digest])
        text = f"AWS4-HMAC-SHA256\n{date}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
        signature = hmac.digest(signing_key(self.secret_key, scope), text.encode(), "sha256").hex()
        headers["authorization"] = (f"AWS4-HMAC-SHA256 Credential={self.access_key}/{scope}, "
                                    f"SignedHeaders={names}, Signature={signature}")
        answer, content = self.send(method, f"{path}?{words}", headers, body)
        expect(answer.status in statuses, f"MinIO has answered {method} {path} with {answer.status}: {content!r}")
        return content

    def sizes(self) -> dict[str, int]:
        """The size of each object, by its key."""
        sizes, query = {}, {"list-type": "2"}
        while True:
            page = ElementTree.fromstring(self.ask("GET", query=query))
            for each in page.findall("{*}Contents"):
                sizes[each.findtext("{*}Key", "")] = int(each.findtext("{*}Size", ""))
            query["continuation-token"] = page.findtext("{*}NextContinuationToken", "")
            if not query["continuation-token"]:
                return sizes

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()


class Relay(Liar):
    """A liar that passes requests on to its own MinIO, unchanged and one at a time, and returns MinIO's answers.

    1. Before each request, MinIO gets the test's changes of `objects`, `keeps_versions` and `secret_key`.
    2. `objects` gets each change that MinIO confirms. `close` checks that MinIO lists the same objects.
    3. The liar still answers for injected faults, archived objects, and session tokens, which MinIO has not issued.
       It also refuses a wrong signature first.
    """

    def __init__(self) -> None:
        self.minio = MinIO(self.access_key, self.secret_key)
        self.mirrored: dict[str, bytes] = {}  # what MinIO holds
        self.minio_keeps_versions = False
        self.counts: collections.Counter[str] = collections.Counter()
        self.troubles: list[str] = []
        super().__init__()
        self.requests = self.log = CountedLog()

    def carry_out(self, request: Request, fault: str | None, query: dict[str, str]) -> Any:
        lists_archived = request.method == "LIST" and any(key.startswith(request.prefix) for key in set(self.archived))
        reads_archived = request.method == "GET" and request.name in self.archived - self.thawed
        if fault in LIES or lists_archived or reads_archived or request.token or self.stopped.is_set():
            return super().carry_out(request, fault, query)
        try:
            self.mirror()
            answer, body = self.minio.send(*request.message)
        except (OSError, http.client.HTTPException, Broken) as error:
            self.troubles.append(f"{request}: {error!r}")
            raise
        self.counts[f"MinIO answered {request.method} with {answer.status}"] += 1
        if answer.status < 300 and request.method == "PUT":
            self.confirm({request.name: request.body})
        elif answer.status < 300 and request.method == "DELETE":
            errors = ElementTree.fromstring(body).findall("{*}Error/{*}Key") if body else []
            self.confirm(dict.fromkeys(set(request.names) - {each.text for each in errors}))
        if answer.chunked:
            body = (b"%x\r\n%b\r\n" % (len(body), body) if body else b"") + b"0\r\n\r\n"
        head = [f"HTTP/1.1 {answer.status} {answer.reason}", *map(": ".join, answer.getheaders()), "", ""]
        return "\r\n".join(head).encode("latin-1") + body

    def mirror(self) -> None:
        """Rule 1."""
        if self.minio.secret_key != self.secret_key:
            self.minio.kill()
            self.minio.secret_key = self.secret_key
            self.minio.start()
        if self.minio_keeps_versions != self.keeps_versions:
            self.minio_keeps_versions = self.keeps_versions
            status = "Enabled" if self.minio_keeps_versions else "Suspended"
            self.minio.ask("PUT", query={"versioning": ""},
                           body=f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>".encode())
        objects = self.objects.copy()
        for name in self.mirrored.keys() - objects.keys():
            self.minio.ask("DELETE", name)
        for name, body in objects.items():
            if self.mirrored.get(name) != body:
                self.minio.ask("PUT", name, body=body)
        self.mirrored = objects

    def confirm(self, changes: Mapping[str, bytes | None]) -> None:
        """Rule 2."""
        self.change(changes)
        self.mirrored = {name: body for name, body in {**self.mirrored, **changes}.items() if body is not None}

    def close(self) -> None:
        """Ends MinIO, after `stop`. The test fails if a request could not be passed on, or if rule 2 is broken."""
        with self.lock, self.minio:
            self.counts["the liar answered or dropped"] = self.log.total - self.counts.total()
            with open(os.environ["HOLDFAST_MINIO"], "a") as file:
                file.write(json.dumps({"test": os.environ.get("PYTEST_CURRENT_TEST"), "counts": self.counts}) + "\n")
            expect(not self.troubles, f"these requests could not be passed on: {self.troubles}")
            differences = self.minio.sizes().items() ^ {(name, len(body)) for name, body in self.mirrored.items()}
            expect(not differences, f"MinIO's listing and its earlier answers differ in {sorted(differences)}")


class CountedLog(list[Request]):
    """The liar's log. Its `total` stays when a test clears it."""

    total = 0

    def append(self, request: Request) -> None:
        self.total += 1
        super().append(request)


if __name__ == "__main__":
    totals: collections.Counter[str] = collections.Counter()
    for line in pathlib.Path(sys.argv[1]).read_text().splitlines():
        totals.update(json.loads(line)["counts"])
    for what, count in sorted(totals.items()):
        print(f"{count:9,} {what}")
    print(f"MinIO answered {totals.total() - totals['the liar answered or dropped']:,} of {totals.total():,} requests.")
