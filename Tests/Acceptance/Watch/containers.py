"""The image, the manifests for Kubernetes, and the Compose file.

The long form builds on a real Debian. The short one makes a base from a few files of this machine, so it does not try
the line of the Containerfile that installs the CA certificates.
"""

import contextlib
import json
import os
import pathlib
import re
import secrets
import shutil
import struct
import subprocess
import tarfile

import pytest

from harness.checks import expect, in_full, same
from harness.clients import find
from harness.folders import files_in
from harness.paths import REPOSITORY
from harness.ports import free_ports
from harness.waits import eventually

from .pods import Container, Host, Network, Pod, call, new_volume

CLUSTER = REPOSITORY / "Cluster"
AUTHORITIES = "/etc/ssl/certs/ca-certificates.crt"


def need(*programs):
    if missing := [each for each in programs if not shutil.which(each)]:
        pytest.skip(f"PATH lacks {' and '.join(missing)}")
    if subprocess.run(["unshare", "--net", "--mount", "true"], capture_output=True).returncode:
        pytest.skip("only root may make namespaces")


def rendered(folder):
    # Without a network, because some builds of kubectl ask the user's cluster for its version.
    return call("unshare", "--net", find("conda/kubectl"), "kustomize", CLUSTER / folder)


def documents(text):
    script = "import json, sys, yaml; print(json.dumps(list(yaml.safe_load_all(sys.stdin))))"
    return json.loads(call(find("kubernetes/python"), "-c", script, given=text))


def of_kind(kind, all_documents): return [each for each in all_documents if each["kind"] == kind]


def test_the_manifests_are_valid_and_fit_together(world):
    """kubernetes-validate passes them, and they have what no schema can ask for."""
    need()
    texts = [rendered("kubernetes"), rendered("kubernetes/serving")]
    texts += [(CLUSTER / "kubernetes" / name).read_text() for name in ("serving/image-volume.yaml", "second-site.yaml")]
    file = world.work / "all.yaml"
    file.write_text("---\n".join(texts))
    output = call(find("kubernetes/kubernetes-validate"), "--strict", file)
    nodes, serving, (pod,), doors = map(documents, texts)
    same([each["spec"]["selector"]["statefulset.kubernetes.io/pod-name"] for each in doors],
         [f"holdfast-{number}" for number in range(of_kind("StatefulSet", nodes)[0]["spec"]["replicas"])],
         "the pods that a second site reaches are")
    same(output.count("passed for resource"), len(nodes + serving + doors) + 1, f"{output}: the number that passed is")
    for spec in pod["spec"], of_kind("Deployment", serving)[0]["spec"]["template"]["spec"]:
        for container in spec.get("initContainers", []) + spec["containers"]:
            same(set(container["resources"]["requests"]), {"cpu", "memory", "ephemeral-storage"}, "a server asks for")
    (stateful,), (budget,) = of_kind("StatefulSet", nodes), of_kind("PodDisruptionBudget", nodes)
    (account,), (server,) = of_kind("ServiceAccount", nodes), of_kind("Deployment", serving)
    same([each["spec"]["template"]["spec"].get("serviceAccountName") for each in (stateful, server)],
         [account["metadata"]["name"], None], "the accounts of the nodes and the server are")
    for group, workload in (nodes, stateful), (serving, *of_kind("Deployment", serving)):
        template = workload["spec"]["template"]
        labels = template["metadata"]["labels"]
        same(workload["spec"]["selector"], {"matchLabels": labels}, "the workload selects")
        ports = [port["name"] for port in template["spec"]["containers"][0]["ports"]]
        for service in of_kind("Service", group):
            same(service["spec"]["selector"], labels, "a service selects")
            same([port["targetPort"] for port in service["spec"]["ports"]], ports, "a service leads to")
    spec = stateful["spec"]
    same(budget["spec"], {"maxUnavailable": 1, "selector": spec["selector"]}, "the budget is")
    same((spec["replicas"], spec["podManagementPolicy"]), (3, "Parallel"), "the pods are")
    same(spec["updateStrategy"], {"type": "OnDelete"}, "the strategy is")
    same(spec["template"]["spec"]["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"],
         [{"labelSelector": spec["selector"], "topologyKey": "kubernetes.io/hostname"}], "the anti-affinity is")
    (names,) = [each["spec"] for each in of_kind("Service", nodes) if each["metadata"]["name"] == spec["serviceName"]]
    same((names["clusterIP"], names["publishNotReadyAddresses"]), ("None", True), "the service of the names has")


def test_settings_for_containers_refuse_what_cannot_work(world):
    """A node says what is missing, and formats nothing."""
    own, second, third = (f"127.0.0.1:{port}" for port in free_ports(3))
    serve = ["serve", "--data", world.work / "node"]
    world(*serve, "--listen", own, "--advertise", "node1", status=64, says="--listen 0.0.0.0")
    world(*serve, "--listen", own, "--advertise", "0.0.0.0", status=64, says="cannot dial")
    secret = world.work / "secret"
    serve += ["--listen", own, "--secret-file", secret]
    world(*serve, status=64, says="--join with all first members")
    world(*serve, "--join", own, status=64, says="three or more")
    world(*serve, "--join", f"{own},{second},{third}", status=64, says="no secret")
    secret.write_text("short")
    world(*serve, "--join", f"{own},{second},{third}", status=64, says="holdfast node secret")
    secret.write_text(secrets.token_hex(32))
    foreign = world.site().nodes[0].endpoint
    world(*serve, "--join", f"{own},{second},{foreign}", status=1, says="not made from this secret")
    expect(not (world.work / "node/identity").exists(), "the directory was formatted")


class Image:
    """What Cluster/Containerfile makes of the program under test. `root` has its files."""

    def __init__(self, world):
        self.world, store = world, world.path("images")
        self.options = ["--root", store / "root", "--runroot", store / "run"]

    def buildah(self, *words): return call("buildah", *self.options, *words, TMPDIR=str(self.world.work)).strip()

    def build(self):
        program, context = self.world.program, self.world.path("dist")
        base = self.buildah("from", "scratch")
        root = pathlib.Path(self.buildah("mount", base))
        if not in_full("Debian as the base of the image"):
            tools = ["/bin/sh", *map(shutil.which, ["cat", "flock", "id", "install", "mv", "realpath", "sleep"])]
            files = [*tools, AUTHORITIES, "/etc/passwd", "/etc/group", "/lib/x86_64-linux-gnu/libgcc_s.so.1"]
        else:
            need("mmdebstrap")
            call("mmdebstrap", "--variant=apt", "bookworm", root, "deb http://deb.debian.org/debian bookworm main")
            tools = files = []
        # A program that is no release needs more libraries than Debian has.
        for file in files + re.findall(r"(/\S+) \(0x", call("ldd", program, *tools)):
            if not os.path.lexists(copy := root / file[1:]):
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(file, copy)
        self.buildah("commit", "--rm", base, "base")
        context.mkdir()
        if release := next(program.parent.glob("holdfast-*.tar.gz"), None):
            shutil.copy(release, context)
        else:
            with tarfile.open(context / "holdfast-0.tar.gz", "w:gz", compresslevel=0, dereference=True) as archive:
                archive.add(program, "holdfast-0/holdfast")
        self.buildah("bud", "--isolation=chroot", "--pull-never", "--build-arg", "BASE=localhost/base",
                     "-f", CLUSTER / "Containerfile", "-t", "holdfast:local", context)
        self.settings = json.loads(self.buildah("inspect", "--type", "image", "holdfast:local"))["OCIv1"]["config"]
        self.container = self.buildah("from", "--pull-never", "holdfast:local")
        self.root = pathlib.Path(self.buildah("mount", self.container))
        for folder in "proc", "dev":
            (self.root / folder).mkdir(exist_ok=True)
        (self.root / "etc/hosts").touch()
        (self.root / "etc/resolv.conf").write_text("")

    def run(self, *command): return self.buildah("run", "--isolation=chroot", self.container, "--", *command)


@contextlib.contextmanager
def built_image(world):
    image = Image(world)
    try:
        image.build()
        yield image
    finally:
        for process in world.commands:
            process.kill()
            process.wait()
        image.buildah("rm", "--all")


def gguf(version):
    """A model without tensors, whose name is "weights VERSION"."""
    key, name = b"general.name", f"weights {version}".encode()
    head = b"GGUF" + struct.pack("<IQQQ", 3, 0, 1, len(key)) + key + struct.pack("<IQ", 8, len(name)) + name
    return head + bytes(-len(head) % 32)


class Outsider:
    """A client that reaches these nodes and resolves no names, as behind forwarded ports."""

    def __init__(self, hosts, token): self.host, self.hosts, self.token = hosts[0], hosts, token

    def __call__(self, *words):
        network = self.host.network
        return call(*network.enter, network.world.program, *words, HOLDFAST_TOKEN=self.token,
                    HOLDFAST_ENDPOINT=",".join(host.address for host in self.hosts),
                    XDG_CONFIG_HOME=str(network.world.work))

    def release(self, version):
        folder = self.host.network.world.path("model")
        folder.mkdir()
        (folder / "model.gguf").write_bytes(gguf(version))
        self("model", "push", f"team/llama@{version}", folder)
        self("model", "alias", "set", "team/llama", "prod", version)

    def finds(self, version):
        folder = self.host.network.world.path("pulled")
        self("model", "pull", "team/llama@prod", folder)
        same(files_in(folder), {"model.gguf": gguf(version)}, "the model is")


def new_token(container, name="me", role="administrator"):
    return container.execute("holdfast", "access", "token", "create", name, "--role", role).strip()


class StatefulSet:
    """The pods of Cluster/kubernetes, by their numbers."""

    def __init__(self, world, image):
        self.image, self.network, self.pods, self.claims = image, Network(world), {}, {}
        (self.workload,) = of_kind("StatefulSet", documents(rendered("kubernetes")))
        self.secrets = {"holdfast": {"secret": secrets.token_hex(32)}}

    @property
    def hosts(self): return [pod.host for pod in self.pods.values()]

    def pod(self, workload, name, address):
        return Pod(self.image, Host(self.network, name, address), workload, self.secrets, self.claims).run()

    def start(self, number, address):
        self.pods[number] = self.pod(self.workload, f"{self.workload['metadata']['name']}-{number}", address)
        return self.pods[number]

    def delete(self, number, with_volume=False):
        self.pods.pop(number).delete()
        if with_volume:
            del self.claims[f"data-holdfast-{number}"]

    def publish(self):
        service = self.workload["spec"]["serviceName"]
        self.network.publish({f"{pod.host.name}.{service}{suffix}": pod.host.address for pod in self.pods.values()
                              for suffix in ("", f".{Pod.namespace}.svc")})

    def is_ready_with(self, *voters):
        self.publish()
        eventually("all pods were ready", lambda: all(pod.passes("readiness") for pod in self.pods.values()))

        def found():
            text = self.pods[0].main.execute("holdfast", "cluster", "status", "--json", status=None)
            nodes = json.loads(text)["nodes"] if text else []
            return {node["id"]: node["endpoint"] for node in nodes if node["role"] in ("leader", "follower")}
        wanted = {node: f"holdfast-{number}.holdfast-nodes.models.svc:7001" for number, node in enumerate(voters)}
        eventually(f"the voters were {wanted}", lambda: found() == wanted)


def try_kubernetes(world, image):
    nodes = StatefulSet(world, image)
    # The pods start in any order, and before their names resolve.
    early = nodes.start(2, 12)
    eventually("the first pod waited", lambda: early.main.said("waits until") and early.passes("startup"))
    expect(early.passes("liveness") and not early.passes("readiness"), "a pod that waits must live, and not be ready")
    expect(early.main.execute("holdfast", "key", "put", "a", "b", "--timeout", "1", status=None) is None,
           "a command has made a store in the volume of a pod that waits")
    nodes.start(0, 10)
    nodes.start(1, 11)
    nodes.is_ready_with(1, 2, 3)
    token = new_token(nodes.pods[0].main)
    Outsider(nodes.hosts, token).release("1")
    authority = nodes.pods[0].main.execute("holdfast", "access", "certificate")
    for name in "holdfast.models.svc", "holdfast-2.holdfast-nodes.models.svc":
        same(nodes.network.https(early.host.address, 7001, "/healthz", authority, name), 200, f"HTTPS to {name} gives")

    # All come back at new addresses, and the old names lead to the wrong pods at first.
    for number in range(3):
        nodes.delete(number)
    for number, address in enumerate([11, 12, 20]):
        nodes.start(number, address)
    eventually("the pods had started", lambda: all(pod.passes("startup") for pod in nodes.pods.values()))
    nodes.is_ready_with(1, 2, 3)
    expect(not any(pod.main.said("To move it") for pod in nodes.pods.values()), "a pod thinks that it has moved")

    # A pod that has lost its volume takes its own place, with a new ID.
    nodes.delete(1, with_volume=True)
    nodes.start(1, 21)
    nodes.is_ready_with(1, 4, 3)
    Outsider([nodes.pods[1].host], token).finds("1")
    try_serving(nodes, Outsider(nodes.hosts, token))
    if in_full("the pods' rolling restart, deleted secret and scaling"):
        try_life_of_a_cluster(nodes, token)

    # Two empty pods make no second cluster, whether the others are down or run.
    for number in list(nodes.pods):
        nodes.delete(number, with_volume=number in (1, 2))
    empty = [nodes.start(1, 41), nodes.start(2, 42)]
    nodes.publish()
    alone = "nodes=holdfast-0.holdfast-nodes.models.svc:7001\n"
    eventually("they waited only for the third", lambda: all(alone in pod.main.log.read_text() for pod in empty))
    nodes.start(0, 40)
    nodes.publish()
    eventually("they tried to join", lambda: all(pod.main.said("asks to join") for pod in empty))
    expect(not any((pod.volumes["data"] / "identity").exists() for pod in empty), "an empty pod has made a cluster")
    for pod in nodes.pods.values():
        pod.main.kill()


def try_serving(nodes, client):
    """The server's image is not here. So it runs on Holdfast's, and a script stands in for llama-server."""
    server = nodes.image.root / "app/llama-server"
    server.parent.mkdir()
    server.write_text('#!/bin/sh\ncat "$2"\nexec sleep 3600\n')
    server.chmod(0o755)
    token = client("access", "token", "create", "llama", "--role", "reader", "--models", "team/llama")
    nodes.secrets["llama-token"] = {"token": token}
    (workload,) = of_kind("Deployment", documents(rendered("kubernetes/serving")))
    pod = nodes.pod(workload, "llama-abc", 50)
    eventually("the server had loaded the model", lambda: pod.main.said("weights 1"))
    expect(pod.passes("liveness"), "the server is restarted without a reason")
    client.release("2")
    eventually("the server had to restart", lambda: not pod.passes("liveness"))
    pod.main.kill()
    pod.main = pod.start(pod.spec["containers"][0])
    eventually("the server had loaded the new version", lambda: pod.main.said("weights 2") and pod.passes("liveness"))
    pod.main.kill()
    pod.containers["follower"].stop()


def try_life_of_a_cluster(nodes, token):
    """A rolling update, a lost volume during a pause and without the secret, and two more pods."""
    for number in 2, 1, 0:
        nodes.delete(number)
        nodes.start(number, 30 + number)
        nodes.is_ready_with(1, 4, 3)
    nodes.pods[0].main.execute("holdfast", "automation", "pause")
    nodes.delete(1, with_volume=True)
    nodes.start(1, 33).main.ends(1, says="automation is paused")
    nodes.pods.pop(1).host.unplug()
    secret = nodes.secrets.pop("holdfast")
    nodes.start(1, 33).main.ends(64, says="--join-token")
    nodes.pods.pop(1).host.unplug()
    join = nodes.pods[0].main.execute("holdfast", "access", "token", "create", "--join")
    nodes.secrets["holdfast-join"] = {"token": join}
    nodes.start(1, 34)
    nodes.is_ready_with(1, 5, 3)
    nodes.pods[0].main.execute("holdfast", "automation", "resume")
    nodes.secrets = {"holdfast": secret}
    fourth = nodes.start(3, 35)
    nodes.publish()
    eventually("the fourth pod was ready", lambda: fourth.passes("readiness"))
    nodes.start(4, 36)
    nodes.is_ready_with(1, 5, 3, 6, 7)
    Outsider([nodes.pods[4].host], token).finds("2")


def try_compose(world, image):
    (file,) = documents((CLUSTER / "compose.yaml").read_text())
    network, services, volumes = Network(world), file["services"], {}

    def start(name, address):
        service, host = services[name], Host(network, name, address)
        mounts = [(new_volume(world, mode=0o1777), target, False) for target in service.get("tmpfs", [])]
        for volume, target, *options in (each.split(":") for each in service["volumes"]):
            if volume not in volumes:
                # Docker gives a new volume the owner that its place has in the image.
                place = (image.root / target[1:]).stat()
                volumes[volume] = new_volume(world, place.st_uid, place.st_gid)
            mounts.append((volumes[volume], target, options == ["ro"]))
        command = service.get("entrypoint") or image.settings["Entrypoint"] + image.settings["Cmd"]
        return host, Container(image, host, command, service.get("environment", {}), mounts)

    def up(first):
        start("secret", first)[1].ends()
        nodes = [start(f"node{number}", first + number) for number in (1, 2, 3)]
        network.publish({host.name: host.address for host, _ in nodes})
        for host, container in nodes:
            check = services[host.name]["healthcheck"]["test"][1:]
            eventually(f"{host.name} was healthy", lambda c=container, words=check: c.execute(*words, status=None))
        return nodes

    nodes = up(10)
    token = new_token(nodes[0][1])
    # At least one of these orders begins with a follower.
    for order in nodes, nodes[::-1]:
        Outsider([host for host, _ in order], token).release("1")
    for _, container in nodes:
        container.stop()
    for host, _ in up(20):
        Outsider([host], token).finds("1")


def test_the_image_runs_as_the_manifests_say(world):
    """buildah builds and runs the image. With the manifests' own commands, it forms a cluster, and mends it."""
    need("buildah", "ip")
    with built_image(world) as image:
        user = image.run("sh", "-ec", f"test -s {AUTHORITIES}; id -un; id -u")
        same(user.split(), ["holdfast", "10001"], "the user is")
        expect("RocksDB" in image.run(*image.settings["Entrypoint"], "version"), "the entry point is not the program")
        try_kubernetes(world, image)
        try_compose(world, image)
