"""Reads of public data sets pass through a gateway to its upstream."""

import collections
import gzip
import hashlib
import json
import os
import shutil
import urllib.parse

from harness.checks import expect, same
from harness.commands import new_token
from harness.doors import Gateway, node_door
from harness.fake_hub import Handler, Server, entry
from harness.folders import files_in

Seen = collections.namedtuple("Seen", "server path headers")
COMMIT = "5" * 40
CHUNKED = {"Transfer-Encoding": "chunked"}
IDENTITY = {"Content-Encoding": "identity"}
FILES = {"README.md": b"rows", "data/50% é.csv": b"a,b\n1,2\n", "data/train.parquet": os.urandom(300_000), "empty": b""}


class AnyMethod(Handler):
    do_HEAD = do_POST = do_PUT = do_DELETE = Handler.do_GET

    def reply(self, status=200, body=b"", headers=None):
        if "Transfer-Encoding" in (headers or {}):
            self.begin(status, headers)
            return self.wfile.write(b"" if self.command == "HEAD" else b"%x\r\n%b\r\n0\r\n\r\n" % (len(body), body))
        if self.command != "HEAD":
            return super().reply(status, body, headers)
        return self.begin(status, {"Content-Length": len(body)} | (headers or {}))


class DataHub:
    """Has the data sets `org/rows` and `other/rows`. Its trees have pages, and large files lie at a second origin."""

    def __init__(self, world):
        self.api, self.files, self.seen = Server(self.answer), Server(self.answer), []
        # A status, a body and headers that take the place of each file's.
        self.stored = None
        for server in (self.api, self.files):
            server.RequestHandlerClass = AnyMethod
            world.closing.callback(server.stop)

    def answer(self, request):
        self.seen.append(Seen(request.server, request.path, request.headers))
        url = urllib.parse.urlsplit(request.path)
        parts = [urllib.parse.unquote(part) for part in url.path.removeprefix("/api").split("/")[2:]]
        name, action, path = "/".join(parts[:2]), "".join(parts[2:3]), "/".join(parts[4:])
        entries = list(map(entry, FILES, FILES.values()))
        if name not in ("org/rows", "other/rows"):
            return request.reply(401, headers={"X-Error-Message": "Invalid username or password."})
        if action in ("", "revision"):
            return request.reply(body={"id": name, "sha": COMMIT, "siblings": [{"rfilename": each} for each in FILES]})
        if action == "tree":
            end = int(urllib.parse.parse_qs(url.query).get("cursor", [0])[0]) + 3
            link = f'<{self.api.url}{url.path}?recursive=true&cursor={end}>; rel="next"'
            return request.reply(200, entries[end - 3:end], {"Link": link} if end < len(entries) else {})
        if action == "paths-info":
            form = urllib.parse.parse_qs(request.rfile.read(int(request.headers["Content-Length"])).decode())
            return request.reply(body=[each for each in entries if each["path"] in form["paths"]])
        if (content := FILES.get(path)) is None:
            return request.reply(404, headers={"X-Error-Code": "EntryNotFound", "X-Repo-Commit": COMMIT})
        shown = entry(path, content)
        if "lfs" in shown and request.server is self.api:
            return request.reply(302, headers={
                "Location": f"{self.files.url}{url.path}?signature=secret", "X-Repo-Commit": COMMIT,
                "X-Linked-Etag": f'"{shown["lfs"]["oid"]}"', "X-Linked-Size": len(content), "X-Xet-Hash": "2" * 64})
        headers = {"ETag": '"of-storage"'} if "lfs" in shown else {"ETag": f'"{shown["oid"]}"', "X-Repo-Commit": COMMIT}
        if self.stored:
            return request.reply(*self.stored[:2], headers | self.stored[2])
        if asked := request.headers["Range"]:
            start, end = map(int, asked[6:].split("-"))
            return request.reply(206, content[start:end + 1],
                                 headers | {"Content-Range": f"bytes {start}-{end}/{len(content)}"})
        return request.reply(200, content, headers)


def test_data_sets_pass_through_without_tokens_and_are_not_kept(world):
    """Downloads, ranges, pages and paths. No link leads past the gateway, and only allowed names go upstream."""
    site, hub = world.site(), DataHub(world)
    gateway = Gateway(site, "--upstream", hub.api.url, "--upstream-allow", "org/*", HOLDFAST_UPSTREAM_TOKEN="hf_gated")
    door, copy = gateway.acting(new_token(site, "reader")), world.path("copy")
    door.run("hub2/hf", "download", "org/rows", "--repo-type", "dataset", "--local-dir", copy)
    shutil.rmtree(copy / ".cache")
    expect(files_in(copy) == FILES, f"hf has downloaded other bytes or files: {list(files_in(copy))}")

    large, path = FILES["data/train.parquet"], "/datasets/org/rows/resolve/main/data/train.parquet"
    head = door.request("HEAD", path).headers
    same([head[name] for name in ("ETag", "Content-Length", "X-Repo-Commit", "Location", "X-Xet-Hash")],
         [f'"{hashlib.sha256(large).hexdigest()}"', str(len(large)), COMMIT, door.url + path.replace("main", COMMIT),
          None], "the headers of a large file")
    for _ in range(2):
        hub_had = len(hub.seen)
        part = gateway.get(path, {"Range": "bytes=7-99"}, 206)
        same((part.body, part.headers["Content-Range"]), (large[7:100], f"bytes 7-99/{len(large)}"), "a range")
        same([each.server for each in hub.seen[hub_had:]], [hub.api, hub.files], "the servers that were asked")
    same(door.get(f"{path}.none", status=404).headers["X-Error-Code"], "EntryNotFound", "the code of a missing file")
    expect(gateway.get(path, {"Range": "bytes=0-1,7-9"}).body == large, "several ranges do not give the whole file")

    first = door.get("/api/datasets/org/rows/tree/main?recursive=true")
    link = first.headers["Link"][1:].split(">")[0]
    expect(link.startswith(f"{door.url}/"), f"the next page is at {link}")
    entries = first.json + door.get(link).json
    same([each["path"] for each in entries], list(FILES), "the files on all pages")
    found = door.request("POST", "/api/datasets/org/rows/paths-info/main", b"paths=data%2Ftrain.parquet&paths=none",
                         {"Content-Type": "application/x-www-form-urlencoded"}).json
    same([(each["path"], each["size"]) for each in found], [("data/train.parquet", len(large))], "the paths")
    expect(not any("xetHash" in each for each in entries + found), "a client would download by Xet, past the gateway")
    same(door.get("/api/datasets/org/private", status=401).headers["X-Error-Code"], "RepoNotFound", "the code")

    for each in hub.seen:
        sent = json.dumps([each.path, each.headers.items()])
        expect("Authorization" not in each.headers and not any(
            token in sent for token in (door.token, site.token, "hf_gated")), f"a token went upstream with {each.path}")
    same((site.versions(), site.metric(site.nodes[0], "chunks_accepted")), ({}, 0), "what the cluster has kept")
    expect(not any(large[:99] in data for data in files_in(gateway.directory).values()), "the gateway has kept a file")

    site.publish("org/Ours@1")
    hub_had = len(hub.seen)
    for refused in ("/api/datasets/other/rows", "/datasets/other/rows/resolve/main/empty"):
        expect(b"--upstream-allow" in door.get(refused, status=404).body, f"{refused} does not name the option")
    door.get("/api/datasets/org/ours", status=404)
    for method, write in (("POST", "commit/main"), ("POST", "preupload/main"), ("DELETE", "branch/dev")):
        gateway.acting(site.token).request(method, f"/api/datasets/org/rows/{write}", {}, status=404)
    expect(b"--upstream" in node_door(site).get("/api/datasets/org/rows", status=404).body, "a node names no way")
    same([each.path for each in hub.seen[hub_had:]], [], "the refused requests that went upstream")


def test_a_short_or_compressed_copy_of_a_data_file_does_not_pass_for_the_file(world):
    hub, content = DataHub(world), FILES["data/train.parquet"]
    door, path = Gateway(world.site(), "--upstream", hub.api.url), "/datasets/org/rows/resolve/main/data/train.parquet"
    hub.stored = 200, content[:100], {}
    door.request("HEAD", path, status=502)
    for stored in [(200, content[:100], {}), (200, content[:100], CHUNKED), (200, content[:100], IDENTITY),
                   (206, content[:93], {"Content-Range": f"bytes 0-92/{len(content)}"}),
                   (206, content[7:100], {"Content-Range": "bytes 7-99/100"}),
                   (206, content[7:50], {"Content-Range": f"bytes 7-99/{len(content)}"} | CHUNKED)]:
        hub.stored = stored
        door.get(path, {"Range": "bytes=7-"} if stored[0] == 206 else {}, 502)
    hub.stored = 200, gzip.compress(content), {"Content-Encoding": "gzip"}
    door.get(path, {"Range": "bytes=7-9"}, 502)
    door.get(path, status=502)
    headers = door.get(path, {"Accept-Encoding": "gzip"}).headers
    same([headers["Content-Encoding"], headers["X-Linked-Size"]], ["gzip", str(len(content))], "the headers are")
    hub.api.answer = lambda request: request.reply(200, gzip.compress(b"{}"), {"Content-Encoding": "gzip"})
    door.get("/api/datasets/org/rows", status=502)


def test_a_range_of_a_data_file_is_that_range_of_the_version_that_the_client_means(world):
    """Also if the storage ignores ranges."""
    hub, content = DataHub(world), FILES["data/train.parquet"]
    door, path = Gateway(world.site(), "--upstream", hub.api.url), "/datasets/org/rows/resolve/main/data/train.parquet"
    asked = {"Range": "bytes=200000-200009", "If-Match": door.request("HEAD", path).headers["ETag"]}
    for stored in (None, (200, content, {}), (200, content, CHUNKED), (200, content, IDENTITY)):
        hub.stored = stored
        same(door.get(path, asked, 206).body, content[200_000:200_010], "the range is")
        door.get(path, asked | {"If-Match": '"old"'}, 412)


def test_a_data_file_has_its_size_although_the_upstream_sends_no_length(world):
    """A Hub client takes the size from HEAD, and downloads nothing if that is 0."""
    hub = DataHub(world)
    door = Gateway(world.site(), "--upstream", hub.api.url)
    for name in ("README.md", "data/train.parquet"):
        hub.stored, path = (200, FILES[name], CHUNKED), f"/datasets/org/rows/resolve/main/{name}"
        same(door.request("HEAD", path).headers["Content-Length"], str(len(FILES[name])), f"the size of {name} is")
        expect(door.get(path).body == FILES[name], f"{name} has other bytes")


def test_a_question_is_repeated_if_the_upstream_closes_its_connection(world):
    hub = DataHub(world)

    def closes(request): hub.api.answer = hub.answer

    hub.api.answer = closes
    answer = Gateway(world.site(), "--upstream", hub.api.url).request(
        "POST", "/api/datasets/org/rows/paths-info/main", b"paths=empty")
    same([each["path"] for each in answer.json], ["empty"], "the paths are")


def test_a_resume_of_a_changed_data_file_gets_no_tail_of_the_new_one(world):
    """This storage ignores conditions."""
    hub, content = DataHub(world), FILES["data/train.parquet"]
    door, path = Gateway(world.site(), "--upstream", hub.api.url), "/datasets/org/rows/resolve/main/data/train.parquet"
    etag = door.request("HEAD", path).headers["ETag"]
    same(door.get(path, {"Range": "bytes=50-59", "If-Range": etag}, 206).body, content[50:60], "the range is")
    for stale in ('"old"', "Fri, 01 Jan 2021 00:00:00 GMT"):
        for part in ("bytes=50-59", "bytes=400000-400009"):
            expect(door.get(path, {"Range": part, "If-Range": stale}, 200).body == content, f"{part} mixes versions")
    door.get(path, {"Range": "bytes=400000-400009", "If-Match": '"old"'}, 412)


def test_a_long_wait_is_passed_on_although_the_gateway_is_patient(world):
    hub = DataHub(world)
    hub.api.answer = lambda request: request.reply(429, b"", {"Retry-After": "13"})
    door = Gateway(world.site(), "--upstream", hub.api.url, "--timeout", 300)
    for kind in ("datasets", "models"):
        same(door.get(f"/api/{kind}/org/rows", status=429).headers["Retry-After"], "13", f"the wait for {kind} is")


def test_the_new_name_of_a_data_set_must_be_allowed_too(world):
    hub = DataHub(world)

    def renames(request):
        moved = request.path.replace("org/left", "other/rows").replace("org/stayed", "org/rows")
        return hub.answer(request) if moved == request.path else request.reply(307, headers={"Location": moved})

    hub.api.answer = renames
    door = Gateway(world.site(), "--upstream", hub.api.url, "--upstream-allow", "org/*")
    for route in ("/api/datasets/org/{}", "/datasets/org/{}/resolve/main/data/train.parquet"):
        door.get(route.format("stayed"))
        expect(b"--upstream-allow" in door.get(route.format("left"), status=404).body, f"{route} names no cause")


def test_a_mirror_that_gets_ranges_wrong_gives_the_right_bytes(world):
    hub, content = DataHub(world), os.urandom(5000)
    door, path = Gateway(world.site(), "--upstream", hub.api.url), "/datasets/org/rows/resolve/main/rows.csv"
    for status, body, stated in [(200, content[800:], "800-4999/5000"), (200, content[800:], None),
                                 (200, content, "800-4999/5000"), (206, content[800:900], "800-899/5000"),
                                 (206, content[:4200], "0-4199/*"), (206, content[800:], None), (416, b"", None)]:
        wrong = status, body, {"Content-Range": f"bytes {stated}"} if stated else {}
        hub.api.answer = lambda asked, wrong=wrong: asked.reply(*(wrong if asked.headers["Range"] else (200, content)))
        answer = door.get(path, {"Range": "bytes=800-"}, 206)
        expect(answer.body == content[800:], f"{status} with {stated} gives other bytes")
        expect(door.get("/api/datasets/org/rows", {"Range": "bytes=800-"}).body == content, "the API gives a part")
        same(answer.headers.get_all("Content-Range"), ["bytes 800-4999/5000"], "the range is")
    hub.api.answer = lambda asked: asked.reply(206, content[:100], {"Content-Range": "bytes 0-99/5000"})
    door.get(path, status=502)
