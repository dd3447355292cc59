"""The Hub, S3 and OCI doors of a recorded store, and its upstream."""

import collections
import contextlib
import hashlib
import hmac
import http.client
import json
import ssl
import time

from harness.checks import expect
from harness.fake_hub import FakeHub

from .fixed_world import PATIENCE
from .samples import safetensors, weights

UPSTREAM = {"org/whole": {"config.json": b"{}", "model.safetensors": safetensors(1)}, "org/part": weights(2)}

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
    """Reads a manifest and its blobs, and checks their digests."""
    answer = door.get(f"/v2/{name}/manifests/{reference}", headers)
    manifest, digest = json.loads(answer.body), f"sha256:{sha(answer.body)}"
    expect(reference == digest or ":" not in reference, f"the manifest {reference} has the digest {digest}")
    blobs = [each["digest"] for each in (manifest["config"], *manifest["layers"])]
    for blob in blobs:
        expect(f"sha256:{sha(door.get(f'/v2/{name}/blobs/{blob}', headers).body)}" == blob, f"{blob} has other bytes")
