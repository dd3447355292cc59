"""etcd, the API server and the controller manager, on a network with no way out."""

import contextlib
import http.client
import json
import secrets
import ssl

from harness.checks import expect
from harness.clients import find
from harness.waits import until

from ..Watch.pods import PLAIN, Network, Pod, call

ADDRESS, PORT = "10.77.0.254", 6443
# Without those that watch machines, because there are none.
CONTROLLERS = ("statefulset,job,deployment,replicaset,garbagecollector,serviceaccount,"
               "persistentvolume-binder,pvc-protection,pv-protection")


class ControlPlane:
    """`settings` is the file for kubectl, whose namespace is that of `Pod`."""

    def __init__(self, world):
        self.world, self.network, self.token = world, Network(world), secrets.token_hex(16)
        folder = self.folder = world.path("control-plane")
        folder.mkdir()
        key, self.authority, self.settings = folder / "key", folder / "apiserver.crt", folder / "kubeconfig"
        call("openssl", "genrsa", "-out", key, 2048)
        (folder / "tokens").write_text(f"{self.token},operator,1,system:masters\n")
        self.settings.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {
                "server": f"https://{ADDRESS}:{PORT}", "certificate-authority": str(self.authority)}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": Pod.namespace}}],
        }))
        self.start("etcd", f"--data-dir={folder}/etcd")
        self.start("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--cert-dir={folder}",
                   f"--advertise-address={ADDRESS}", f"--secure-port={PORT}", f"--token-auth-file={folder}/tokens",
                   f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}",
                   "--service-account-issuer=test", "--service-cluster-ip-range=10.78.0.0/24",
                   "--authorization-mode=RBAC", "--feature-gates=ImageVolume=true")
        until("the API server was ready", self.is_ready, 180, pause=0.5)
        self.start("kube-controller-manager", f"--kubeconfig={self.settings}", "--leader-elect=false",
                   "--secure-port=0", f"--controllers={CONTROLLERS}")
        self.request("POST", "/api/v1/namespaces", {"metadata": {"name": Pod.namespace}})
        until("the controllers ran", lambda: self.all("serviceaccounts"), 120, pause=0.5)

    def start(self, program, *options):
        with open(self.folder / f"{program}.log", "w") as log:
            self.world.spawn([*self.network.enter, find(f"control-plane/{program}"), *options],
                             stdout=log, stderr=log, env={"PATH": PLAIN["PATH"]})

    def exchange(self, method, path, body=None):
        context = ssl.create_default_context(cafile=self.authority)
        kind = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
        with self.network.socket() as plain, contextlib.closing(http.client.HTTPConnection(ADDRESS, PORT)) as client:
            plain.settimeout(60)
            plain.connect((ADDRESS, PORT))
            client.sock = context.wrap_socket(plain, server_hostname=ADDRESS)
            client.request(method, path, body and json.dumps(body),
                           {"Authorization": f"Bearer {self.token}", "Content-Type": kind})
            answer = client.getresponse()
            return answer.status, answer.read()

    def is_ready(self):
        with contextlib.suppress(OSError):
            return self.exchange("GET", "/readyz")[0] == 200

    def request(self, method, path, body=None):
        """A path without a leading slash is in the namespace. None if the object has gone or changed meanwhile."""
        path = path if path.startswith("/") else f"/api/v1/namespaces/{Pod.namespace}/{path}"
        status, text = self.exchange(method, path, body)
        expect(status < 300 or status in (404, 409), f"{method} {path} gave {status}: {text}")
        return json.loads(text) if status < 300 else None

    def all(self, path): return {each["metadata"]["name"]: each for each in self.request("GET", path)["items"]}
