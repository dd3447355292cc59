"""Calls the routes of the Hub, S3 and OCI, and notes their answers. As in tours.py: add steps, but change none."""

import collections
import contextlib
import hashlib
import hmac
import http.client
import json
import ssl
import struct
import time
import urllib.parse
from xml.etree import ElementTree

from harness.checks import expect
from harness.fake_hub import FakeHub

from . import facts
from .fixed_world import PATIENCE
from .samples import Writer, model, safetensors, weights

UPSTREAM = {"org/whole": {"config.json": b"{}", "model.safetensors": safetensors(1)}, "org/part": weights(2)}
# These headers follow from the files alone. Users pin their values, and clients name their caches after them.
LASTING_HEADERS = ("ETag", "X-Linked-ETag", "X-Linked-Size", "X-Repo-Commit", "X-Error-Code", "Docker-Content-Digest",
                   "Content-Range", "Accept-Ranges")
MODEL = "/api/models/org/m"
READS = [
    "/org/m/resolve/main/config.json", "/org/m/resolve/prod/large.bin", "/org/m/resolve/1/absent",
    "/org/m/resolve/absent/config.json", "/org/absent/resolve/main/config.json", MODEL, f"{MODEL}/revision/prod",
    f"{MODEL}/tree/main?recursive=true", f"{MODEL}/refs", f"{MODEL}/commits/main", f"{MODEL}/auth-check",
    "/api/models?search=org", "/api/whoami-v2",
    "/v2/", "/v2/_catalog", "/v2/org/m/tags/list", "/v2/org/m/manifests/prod", "/v2/org/m/manifests/absent"]
READS_OF_S3 = ["/", "/models", "/models?delimiter=%2F&list-type=2&prefix=org%2Fm%401%2F", "/models?location=",
               "/models/org/m%40prod/config.json", "/models/org/m%401/absent"]

Answer = collections.namedtuple("Answer", "status headers body")


def sha(data):
    return hashlib.sha256(data).hexdigest()


class Door:
    """A caller at a gateway, or at the TLS port of a node."""

    def __init__(self, host, token, tls=None):
        self.host, self.token, self.tls = host, token, tls

    @classmethod
    def of(cls, node, token):
        tls = ssl.create_default_context(cafile=node.directory / "ca.pem")
        # X509_V_FLAG_NO_CHECK_TIME, because the node's clock may be years ahead.
        tls.verify_flags |= 0x200000
        return cls(node.endpoint, token, tls)

    def request(self, method, path, body=None, headers=None):
        """A dict goes as JSON."""
        own = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        if isinstance(body, dict):
            body, own["Content-Type"] = json.dumps(body), "application/json"
        connection = (http.client.HTTPSConnection(self.host, timeout=PATIENCE, context=self.tls) if self.tls
                      else http.client.HTTPConnection(self.host, timeout=PATIENCE))
        with contextlib.closing(connection):
            connection.request(method, path, body, own | (headers or {}))
            answer = connection.getresponse()
            return Answer(answer.status, answer.headers, answer.read())

    def get(self, path, headers=None):
        answer = self.request("GET", path, headers=headers)
        expect(answer.status == 200, f"{path} got the status {answer.status}: {answer.body}")
        return answer

    def signed(self, target, keys, ahead_seconds=0, method="GET"):
        """The headers of Signature Version 4. The query of `target` must be sorted."""
        path, _, query = target.partition("?")
        stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() + ahead_seconds))
        headers = {"host": self.host, "x-amz-content-sha256": sha(b""), "x-amz-date": stamp}
        scope, names, key = f"{stamp[:8]}/us-east-1/s3/aws4_request", ";".join(headers), f"AWS4{keys[1]}".encode()
        request = "\n".join([method, path, query, *map(":".join, headers.items()), "", names, sha(b"")])
        for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{stamp}\n{scope}\n{sha(request.encode())}"]:
            key = hmac.digest(key, part.encode(), "sha256")
        proof = f"AWS4-HMAC-SHA256 Credential={keys[0]}/{scope}, SignedHeaders={names}, Signature={key.hex()}"
        return headers | {"Authorization": proof}


@contextlib.contextmanager
def gateway(client, *options):
    with client.running("gateway", "--listen", "127.0.0.1:0", *options) as output:
        yield Door(output.read_text().split("ready endpoint=")[1].split()[0], client.environment["HOLDFAST_TOKEN"])


def upstream(world):
    hub = FakeHub(world)
    world.closing.callback(hub.stop)
    for name, files in UPSTREAM.items():
        hub.commit(name, files)
    return hub


def pull_image(door, name, reference, headers=None):
    """Reads a manifest and its blobs, checks their digests, and returns these."""
    answer = door.get(f"/v2/{name}/manifests/{reference}", headers)
    manifest, digest = json.loads(answer.body), f"sha256:{sha(answer.body)}"
    expect(reference == digest or ":" not in reference, f"the manifest {reference} has the digest {digest}")
    blobs = [each["digest"] for each in (manifest["config"], *manifest["layers"])]
    for blob in blobs:
        expect(f"sha256:{sha(door.get(f'/v2/{name}/blobs/{blob}', headers).body)}" == blob, f"{blob} has other bytes")
    return [f"manifest {digest}", *(f"blob {blob}" for blob in blobs)]


def facts_of_xml(element, place=""):
    place += "/" + element.tag.rpartition("}")[2]
    yield f"{place}={element.text}" if place.endswith(("/Code", "/Key", "/ETag")) else place
    for child in element:
        yield from facts_of_xml(child, place)


def facts_of(answer):
    kind = answer.headers.get_content_type()
    yield from (f"status {answer.status}", kind)
    yield from (f"{name}={answer.headers[name]}" for name in LASTING_HEADERS if name in answer.headers)
    if answer.body and kind.endswith("json"):
        yield from facts.of_json(json.loads(answer.body))
    elif answer.body and kind.endswith("xml"):
        yield from facts_of_xml(ElementTree.fromstring(answer.body))


def reads(door, keys):
    for path in READS:
        yield f"GET {path}", door.request("GET", path)
    for path in READS_OF_S3:
        yield f"GET {path}", door.request("GET", path, headers=door.signed(path, keys))
    for path in ("/org/m/resolve/1/large.bin", "/v2/org/m/manifests/1"):
        yield f"HEAD {path}", door.request("HEAD", path)
    for path in ("/models", "/models/org/m%401/large.bin"):
        yield f"HEAD {path}", door.request("HEAD", path, headers=door.signed(path, keys, method="HEAD"))
    yield "GET of a range", door.request("GET", "/org/m/resolve/1/large.bin", headers={"Range": "bytes=5-9"})
    yield "POST paths-info", door.request("POST", f"{MODEL}/paths-info/main", {"paths": ["large.bin", "notes"]})


def shard(xorb, data):
    """Tells Xet of a file that is the first chunk of a xorb."""
    printed = struct.pack("<4Q", *struct.unpack(">4Q", hashlib.sha256(data).digest()))
    records = [(b"HFRepoMetaData", 2, 0, 0, 0), (b"", 1 << 30, 1, 0, 0), (bytes.fromhex(xorb), 0, len(data), 0, 1),
               (printed, 0, 0, 0, 0), (b"\xff" * 32, 0, 0, 0, 0)]
    return b"".join(struct.pack("<32s4I", *record) for record in records)


def writes(door, notes):
    def call(method, path, body=None, caller=door, heading=None):
        answer = caller.request(method, path, body)
        expect(answer.status < 300, f"{method} {path} got the status {answer.status}: {answer.body}")
        notes.add(f"{method} {heading or path}", facts_of(answer))
        return answer.body and json.loads(answer.body)

    def target(url):
        return urllib.parse.urlsplit(url)._replace(scheme="", netloc="").geturl()
    new, files, xorb = "/api/models/org/new", {"lfs.bin": b"large", "xet.bin": b"hello"}, "11" * 32
    call("POST", "/api/repos/create", {"name": "new", "organization": "org"})
    call("POST", "/api/validate-yaml", {"content": ""})
    call("POST", f"{new}/preupload/main", {"files": [{"path": "lfs.bin", "size": 5, "sample": ""}]})
    batch = call("POST", "/org/new.git/info/lfs/objects/batch",
                 {"operation": "upload", "objects": [{"oid": sha(files["lfs.bin"]), "size": 5}]})
    call("PUT", target(batch["objects"][0]["actions"]["upload"]["href"]), files["lfs.bin"], heading="by Git LFS")
    session = call("GET", f"{new}/xet-write-token/main")
    xet, base = Door(door.host, session["accessToken"], door.tls), target(session["casUrl"])
    call("POST", f"{base}/v1/xorbs/default/{xorb}", bytes([0, 5, 0, 0] * 2) + files["xet.bin"], xet, "of a xorb")
    call("POST", f"{base}/v1/shards", shard(xorb, files["xet.bin"]), xet, "of a shard")
    lines = [("header", {"summary": "first"}), ("file", {"path": "a.txt", "encoding": "base64", "content": "YQ=="}),
             *(("lfsFile", {"path": path, "algo": "sha256", "oid": sha(files[path]), "size": 5}) for path in files)]
    call("POST", f"{new}/commit/main", "\n".join(json.dumps({"key": key, "value": value}) for key, value in lines))
    call("POST", f"{new}/branch/test", {})
    call("DELETE", f"{new}/branch/test")
    call("POST", f"{new}/tag/main", {"tag": "v1"})
    call("DELETE", f"{new}/tag/v1")
    call("POST", "/api/repos/move", {"fromRepo": "org/new", "toRepo": "org/moved", "type": "model"})
    call("HEAD", "/org/moved/resolve/main/xet.bin")
    call("DELETE", "/api/repos/delete", {"name": "moved", "organization": "org"})


def tour(world, notes):
    """Each route answers as it did, and the same files get the same commit IDs, ETags and OCI digests."""
    node = world.node("node", "127.94.15.1")
    client = world.found_with_features(node)
    # A file above 1 MiB is a layer by itself, and a long path needs an extension of tar.
    Writer(client).push("org/m", model(1) | {"large.bin": b"0123456789" * 110_000, "long/" * 60 + "path": b"deep"})
    Writer(client).push("org/gguf", {"m-Q4_K_M.gguf": struct.pack("<4sIQQ8x", b"GGUF", 3, 0, 0),
                                     "template": b"{{ .Prompt }}", "system": b"Be brief.", "params": b"{}"})
    client("model", "alias", "set", "org/m", "prod", 1)
    variables = client.json("env", "s3")["variables"]
    keys = variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"]
    with gateway(client) as at_gateway:
        for place, door in (("gateway", at_gateway), ("node", Door.of(node, at_gateway.token))):
            for heading, answer in reads(door, keys):
                notes.add(f"{place}: {heading}", facts_of(answer))
            notes.add(f"{place}: an image", pull_image(door, "org/m", "1"))
            notes.add(f"{place}: an image for ollama", pull_image(door, "org/gguf", "1", {"User-Agent": "ollama/1"}))
        writes(at_gateway, notes)
    for path in ("/healthz", "/readyz", "/console", "/v2/", MODEL):
        notes.add(f"GET {path} without a token", [f"status {Door.of(node, None).request('GET', path).status}"])
