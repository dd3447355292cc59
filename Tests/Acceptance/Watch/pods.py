"""Stands in for Kubernetes and Compose: runs the containers of an image in namespaces, on a network with no way out."""

import concurrent.futures
import contextlib
import ctypes
import http.client
import os
import pathlib
import re
import shlex
import signal
import socket
import ssl
import subprocess

from harness.checks import expect
from harness.waits import until

CLONE_NEWNET = 0x40000000
# Foreign programs must not get the library that the suite preloads.
PLAIN = {name: value for name, value in os.environ.items() if name != "LD_PRELOAD"}


def call(*words, status=0, given=None, **environment):
    """Runs a program, and returns its output. With `status=None`, returns None if it fails."""
    done = subprocess.run(list(map(str, words)), input=given or "", capture_output=True, text=True, timeout=900,
                          env=PLAIN | environment)
    if status is None and done.returncode:
        return None
    expect(done.returncode == (status or 0),
           f"{' '.join(map(str, words))[-200:]} ended with {done.returncode}: {(done.stdout + done.stderr)[-1200:]}")
    return done.stdout


class Namespace:
    """A network namespace. It ends with the test."""

    def __init__(self, world):
        self.holder = world.spawn(["unshare", "--net", "sh", "-c", "ip link set lo up && echo && exec cat"],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=PLAIN)
        expect(self.holder.stdout.readline(), "no network namespace can be made")
        self.path = f"/proc/{self.holder.pid}/ns/net"
        self.enter = ["nsenter", f"--net={self.path}"]

    def ip(self, *lines): call(*self.enter, "ip", "-batch", "-", given="\n".join(lines))

    def socket(self):
        def make():
            with open(self.path) as file:
                expect(ctypes.CDLL(None).setns(file.fileno(), CLONE_NEWNET) == 0, "a namespace cannot be entered")
            return socket.socket()
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            return thread.submit(make).result()


class Network(Namespace):
    """A bridge between hosts. Their names resolve only after `publish`."""

    def __init__(self, world):
        super().__init__(world)
        self.world, self.names = world, world.path("hosts")
        self.ip("link add hub type bridge", "address add 10.77.0.254/24 dev hub", "link set hub up")
        self.publish({})

    def publish(self, addresses):
        # In place, because the containers have mounted this very file.
        self.names.write_text("127.0.0.1 localhost\n" + "".join(f"{ip} {name}\n" for name, ip in addresses.items()))

    def https(self, address, port, path, authority=None, name=None):
        """The status of a GET, or None. Like a kubelet, it checks no certificate, unless it gets an authority."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if authority:
            context.load_verify_locations(cadata=authority)
        else:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        with self.socket() as plain, contextlib.closing(http.client.HTTPConnection(address, port)) as client:
            try:
                plain.settimeout(10)
                plain.connect((address, port))
                client.sock = context.wrap_socket(plain, server_hostname=name)
                client.request("GET", path)
                return client.getresponse().status
            except (OSError, http.client.HTTPException):
                return None


class Host(Namespace):
    """The network side of a pod, or of a service of Compose."""

    def __init__(self, network, name, number):
        super().__init__(network.world)
        self.network, self.name, self.address, self.link = network, name, f"10.77.0.{number}", f"v{self.holder.pid}"
        # The same address gets the same hardware address, so that no neighbour remembers a wrong one.
        peer = f"name eth0 address 02:00:00:00:00:{number:02x} netns {self.holder.pid}"
        network.ip(f"link add {self.link} type veth peer {peer}", f"link set {self.link} master hub up")
        self.ip(f"address add {self.address}/24 dev eth0", "link set eth0 up")

    def unplug(self): self.network.ip(f"link delete {self.link}")


class Container:
    """Process 1 of its own namespaces, on the image's files, which it cannot change."""

    def __init__(self, image, host, command, environment, mounts, user=None):
        """`mounts` has a directory, its place in the container, and whether it is read-only."""
        world = host.network.world
        self.user = user or image.settings["User"]
        self.environment = dict(each.split("=", 1) for each in image.settings["Env"]) | environment
        self.words = ["env", "-i", *(f"{name}={value}" for name, value in self.environment.items())]
        root, self.log = image.root, world.path(f"{host.name}.log")
        lines = [["hostname", host.name], ["mount", "--bind", "-o", "ro", root, root],
                 ["mount", "-t", "proc", "proc", root / "proc"], ["mount", "--bind", "/dev", root / "dev"],
                 ["mount", "--bind", "-o", "ro", host.network.names, root / "etc/hosts"]]
        for source, target, is_read_only in mounts:
            (root / target[1:]).mkdir(parents=True, exist_ok=True)
            lines.append(["mount", "--bind", "-o", "ro" if is_read_only else "rw", source, root / target[1:]])
        lines.append(["exec", *self.words, "/usr/sbin/chroot", f"--userspec={self.user}", root, *command])
        script = "\n".join(shlex.join(map(str, line)) for line in lines)
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(
                [*host.enter, "unshare", "--mount", "--pid", "--uts", "--fork", "sh", "-ec", script],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=PLAIN)
        self.poll, self.wait = self.process.poll, self.process.wait
        world.commands.append(self)

    def first_process(self):
        """Its ID outside; None after its end."""
        children = pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        until("the container had started", lambda: self.poll() is not None or children.read_text())
        return int(found) if self.poll() is None and (found := children.read_text()) else None

    def kill(self, number=signal.SIGKILL):
        if first := self.first_process():
            with contextlib.suppress(ProcessLookupError):
                os.kill(first, number)

    def ends(self, status=0, says=""):
        found = self.wait(120)
        expect(found == status and self.said(says), f"a container ended with {found}: {self.log.read_text()[-1200:]}")

    def stop(self):
        self.kill(signal.SIGTERM)
        self.ends()

    def said(self, text): return text in " ".join(self.log.read_text().split())

    def execute(self, *command, **options):
        """As `kubectl exec` does."""
        first = self.first_process()
        expect(first, f"a container has ended: {self.log.read_text()[-1200:]}")
        return call(*self.entry(first), *command, **options)

    def entry(self, first):
        """The words that run a command beside the first process."""
        return ["nsenter", f"--target={first}", "--net", "--uts", "--pid", *self.words, "/usr/sbin/chroot",
                f"--userspec={self.user}", f"/proc/{first}/root"]


def new_volume(world, owner=0, group=0, mode=0o755):
    directory = world.path("volume")
    directory.mkdir()
    os.chown(directory, owner, group)
    directory.chmod(mode)
    return directory


class Pod:
    """A pod of a workload. `secrets` has the values of each secret, and `claims` keeps the volumes of all pods."""

    namespace = "models"
    # What Kubernetes injects for a service called holdfast, unless the pod forbids it.
    links = {"HOLDFAST_PORT": "tcp://10.77.0.200:7001", "HOLDFAST_SERVICE_HOST": "10.77.0.200"}

    def __init__(self, image, host, workload, secrets, claims):
        self.image, self.host, self.secrets, self.spec = image, host, secrets, workload["spec"]["template"]["spec"]
        self.containers, self.volumes = {}, {}
        world, group = host.network.world, self.spec["securityContext"]["fsGroup"]
        for claim in workload["spec"].get("volumeClaimTemplates", []):
            name = f"{claim['metadata']['name']}-{host.name}"
            if name not in claims:
                claims[name] = new_volume(world, 0, group, 0o2775)
                (claims[name] / "lost+found").mkdir(0o700)
            self.volumes[claim["metadata"]["name"]] = claims[name]
        for volume in self.spec["volumes"]:
            if claim := volume.get("persistentVolumeClaim"):
                self.volumes[volume["name"]] = claims[claim["claimName"]]
                continue
            if folder := volume.get("hostPath"):
                self.volumes[volume["name"]] = folder["path"]
                continue
            self.volumes[volume["name"]] = directory = new_volume(world, 0, group, 0o2777)
            if secret := volume.get("secret"):
                expect(secret["secretName"] in secrets or secret.get("optional"), f"the pod waits for {secret}")
                for key, value in secrets.get(secret["secretName"], {}).items():
                    (directory / f"..{key}").write_text(value)
                    (directory / key).symlink_to(f"..{key}")

    def start(self, spec):
        values, fields = dict(self.links), {"metadata.name": self.host.name, "metadata.namespace": self.namespace}

        def expanded(text): return re.sub(r"\$\((\w+)\)", lambda found: values.get(found[1], found[0]), text)
        for each in spec.get("envFrom", []):
            if each["secretRef"]["name"] in self.secrets or not each["secretRef"].get("optional"):
                values |= self.secrets[each["secretRef"]["name"]]
        for each in spec.get("env", []):
            source = each.get("valueFrom", {})
            if field := source.get("fieldRef"):
                values[each["name"]] = fields[field["fieldPath"]]
            elif not (key := source.get("secretKeyRef")):
                values[each["name"]] = expanded(each["value"])
            elif key["name"] in self.secrets or not key.get("optional"):
                values[each["name"]] = self.secrets[key["name"]][key["key"]]
        mounts = [(self.volumes[each["name"]], each["mountPath"], each.get("readOnly"))
                  for each in spec["volumeMounts"]]
        user = "{runAsUser}:{runAsGroup}".format(**self.spec["securityContext"])
        command = map(expanded, spec["command"] + spec.get("args", []))
        self.containers[spec["name"]] = Container(self.image, self.host, command, values, mounts, user)
        return self.containers[spec["name"]]

    def run(self):
        for spec in self.spec.get("initContainers", []):
            self.start(spec).ends()
        self.main, *_ = [self.start(spec) for spec in self.spec["containers"]]
        return self

    def passes(self, kind):
        """Whether the first container passes its "startup", "liveness" or "readiness" probe."""
        expect(self.main.poll() is None, f"{self.host.name} has ended: {self.main.log.read_text()[-1200:]}")
        return self.answers(kind)

    def answers(self, kind):
        spec = self.spec["containers"][0]
        probe = spec[kind + "Probe"]
        if "exec" in probe:
            return self.main.execute(*probe["exec"]["command"], status=None) is not None
        expect(probe["httpGet"]["scheme"] == "HTTPS", "a node speaks only HTTPS")
        port = {each["name"]: each["containerPort"] for each in spec["ports"]}[probe["httpGet"]["port"]]
        return self.host.network.https(self.host.address, port, probe["httpGet"]["path"]) == 200

    def delete(self):
        for container in self.containers.values():
            container.kill(signal.SIGTERM)
        for container in self.containers.values():
            container.ends()
        self.host.unplug()
