"""A Hugging Face Hub and a proxy on loopback, for the tests of fetching."""

import collections
import contextlib
import hashlib
import http.server
import json
import select
import socket
import ssl
import subprocess
import threading
import urllib.parse

Seen = collections.namedtuple("Seen", "server path headers method name")
# Larger files are in Git LFS.
LFS_BYTES = 10_000
# A fault that returns this leaves the answer to the Hub.
GO_ON = object()


def entry(path, content):
    """A file as the Hub's tree shows it. Large files are in Git LFS."""
    shown = {"type": "file", "path": path, "size": len(content),
             "oid": hashlib.sha1(b"blob %d\0" % len(content) + content).hexdigest()}
    if len(content) > LFS_BYTES:
        shown |= {"oid": "1" * 40, "xetHash": "2" * 64,
                  "lfs": {"oid": hashlib.sha256(content).hexdigest(), "size": len(content), "pointerSize": 133}}
    return shown


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *arguments): pass

    def handle(self):
        # The gateway leaves a certificate or an answer that it refuses.
        with contextlib.suppress(ConnectionError, ssl.SSLError):
            self.handle_one_request()

    def do_GET(self): self.server.answer(self)

    do_CONNECT = do_HEAD = do_GET

    def begin(self, status, headers):
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()

    def reply(self, status=200, body=b"", headers=None):
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.begin(status, {"Content-Length": len(body)} | (headers or {}))
        if self.command != "HEAD":
            self.wfile.write(body)

    def span(self, content):
        """The bytes that the request asks for, as a `range`."""
        start, last = (self.headers["Range"] or "bytes=0-")[6:].split("-")
        return range(int(start), min(int(last or len(content)) + 1, len(content)))

    def send_file(self, content, until=None):
        """Answers with the range that was asked for, but sends no byte of the file from `until` on."""
        span, is_range = self.span(content), "Range" in self.headers
        headers = {"Content-Range": f"bytes {span.start}-{span.stop - 1}/{len(content)}"} if is_range else {}
        self.begin(206 if is_range else 200, headers | {"Content-Length": len(span), "X-Xet-Hash": "2" * 64})
        if self.command != "HEAD":
            self.wfile.write(content[span.start:span.stop if until is None else min(span.stop, until)])

    def hang(self): self.rfile.read(1)


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, answer, tls=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.answer, self.url = answer, f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, args=(0.1,), daemon=True).start()

    def stop(self):
        self.shutdown()
        self.server_close()


class FakeHub:
    """Lists files on pages, and sends large ones from a second origin, as the public Hub does.

    `faults` maps a part of a path to a function that answers instead. It gets the request and the right bytes, if any.
    `renamed` maps old names in lower case to new ones. `cards` has a model's `pipeline_tag`, `library_name` and `tags`.
    """

    page_entries = 3

    def __init__(self, world, tls=False):
        self.commits, self.branches, self.faults, self.seen = {}, {}, {}, []
        self.tags, self.renamed, self.cards, self.is_down = {}, {}, {}, False
        context = None
        if tls:
            self.authority, key = world.path("hub-certificate"), world.path("hub-key")
            subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                            "-subj", "/CN=hub", "-addext", "subjectAltName=IP:127.0.0.1", "-out", self.authority,
                            "-keyout", key], check=True, capture_output=True)
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(self.authority, key)
        self.api, self.files = Server(self.answer, context), Server(self.answer, context)
        self.url = self.api.url

    def commit(self, name, files, branch="main", first_digit="7"):
        """Moves a branch to a new commit, and returns its ID."""
        sha = first_digit + hashlib.sha1(b"%d" % len(self.commits)).hexdigest()[1:]
        self.commits[name, sha] = files, f"20{10 + len(self.commits)}-01-02T03:04:05.000Z"
        self.branches[name, branch] = sha
        return sha

    def downloads(self):
        """How often each file was asked for."""
        asked = [each.path.split("/resolve/")[1][41:] for each in self.seen
                 if "/resolve/" in each.path and each.server is self.api and each.method == "GET"]
        return collections.Counter(map(urllib.parse.unquote, asked))

    def calls(self):
        """The requests that count against the allowance of the Hub's API."""
        return [each.path for each in self.seen if each.path.startswith("/api/")]

    def stop(self):
        self.api.stop()
        self.files.stop()

    def own_name(self, asked):
        """Letter case is ignored. An old name leads to the new one until somebody takes it."""
        names = {name.lower(): name for name, _ in list(self.commits)}
        return names.get(asked.lower()) or self.renamed.get(asked.lower(), asked)

    def commit_at(self, name, revision):
        word = "main" if revision == "HEAD" else revision.removeprefix("refs/heads/")
        found = [sha for known, sha in list(self.commits) if known == name and sha.startswith(word.lower())]
        if revision.startswith("refs/heads/"):
            return self.branches.get((name, word))
        return (self.branches.get((name, word)) or self.tags.get((name, word.removeprefix("refs/tags/")))
                or (found[0] if len(found) == 1 and len(word) >= 5 else None))

    def refs(self, name, with_pull_requests):
        def listed(prefix, refs, are_pull_requests=False):
            return [{"name": word.removeprefix("refs/pr/"), "ref": prefix + word, "targetCommit": sha}
                    for (known, word), sha in list(refs.items())
                    if known == name and word.startswith("refs/pr/") == are_pull_requests]
        shown = {"branches": listed("refs/heads/", self.branches), "tags": listed("refs/tags/", self.tags)}
        if with_pull_requests:
            shown["pullRequests"] = listed("", self.branches, True)
        return shown | {"converts": []}

    def answer(self, request):
        url = urllib.parse.urlsplit(request.path)
        parts = [urllib.parse.unquote(part) for part in url.path.removeprefix("/api/models").split("/")[1:]]
        words = 1 if parts[1:2] in (["revision"], ["tree"], ["resolve"], ["refs"]) else 2
        asked, rest = "/".join(parts[:words]), parts[words:]
        self.seen.append(Seen(request.server, request.path, request.headers, request.command, asked))
        action, revision, path = (rest or ["revision"])[0], (rest[1:] or ["main"])[0], "/".join(rest[2:])
        name = self.own_name(asked)
        sha = self.commit_at(name, revision)
        files, date = self.commits.get((name, sha), (None, None))
        content = (files or {}).get(path)
        if self.is_down:
            return request.reply(502)
        if name != asked:
            return request.reply(307, headers={"Location": request.path.replace(f"/{asked}", f"/{name}", 1)})
        if content is not None and len(content) > LFS_BYTES and request.server is self.api:
            return request.reply(302, headers={"Location": f"{self.files.url}{url.path}?signature=secret"})
        for part, fault in list(self.faults.items()):
            if part in request.path and fault(request, content) is not GO_ON:
                return None
        if not any(known == name for known, _ in list(self.commits)):
            return request.reply(401, headers={"X-Error-Message": "Invalid username or password."})
        if action == "refs":
            return request.reply(body=self.refs(name, "include_prs" in url.query))
        if files is None:
            return request.reply(404, headers={"X-Error-Code": "RevisionNotFound"})
        if action == "revision":
            shown = {"id": name, "sha": sha, "lastModified": date, "siblings": [{"rfilename": each} for each in files]}
            return request.reply(body=shown | self.cards.get(name, {}))
        if action == "tree":
            entries = [{"type": "directory", "path": "folder", "oid": "0" * 40}, *map(entry, files, files.values())]
            end = int(urllib.parse.parse_qs(url.query).get("cursor", [0])[0]) + self.page_entries
            # A mirror names another origin in its links.
            link = f'<{self.files.url}{url.path}?recursive=true&cursor={end}>; rel="next"'
            page = entries[end - self.page_entries:end]
            return request.reply(200, page, {"Link": link} if end < len(entries) else {})
        if content is None:
            return request.reply(404, headers={"X-Error-Code": "EntryNotFound"})
        return request.send_file(content)


class Proxy(Server):
    """Opens tunnels to ports of loopback, for those who give the password `p@ss`."""

    def __init__(self):
        super().__init__(self.tunnel)
        self.ports = []

    def tunnel(self, request):
        if request.headers["Proxy-Authorization"] != "Basic dXNlcjpwQHNz":
            return request.reply(407)
        self.ports.append(port := int(request.path.removeprefix("127.0.0.1:")))
        with socket.create_connection(("127.0.0.1", port)) as far:
            request.begin(200, {})
            other = {request.connection: far, far: request.connection}
            while part := (ready := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                other[ready].sendall(part)
