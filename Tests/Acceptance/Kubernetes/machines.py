"""Stands in for the scheduler, the kubelets, DNS and a storage driver. The pods' commands run as plain processes."""

import base64
import itertools
import re
import shlex
import shutil
import signal
import threading
import time

from ..Watch.pods import Host, Pod, call, new_volume

KUBECTL = """#!/bin/sh
# Without a kubelet, the API server cannot do `exec` and `logs`.
case $1:$3 in --context=*:exec | --context=*:logs) shift 2 ;; esac
case $1 in
exec) pod=$2; shift 3; [ ! -e {folder}/"$pod".cut ] || exit 1; exec sh {folder}/"$pod".exec "$@" ;;
logs) exec cat {folder}/"${{2#job/}}".log ;;
*) exec {real} "$@" ;;
esac
"""


class Files:
    """What `Container` needs of an image: the program and its libraries."""

    settings = {"User": "10001:10001",
                "Env": ["PATH=/usr/local/bin", "HOME=/var/lib/holdfast", "HOLDFAST_DATA=/var/lib/holdfast"]}

    def __init__(self, world):
        self.root = world.path("image")
        for folder in "proc", "dev", "etc", "usr/local/bin":
            (self.root / folder).mkdir(parents=True)
        shutil.copy(world.program, self.root / "usr/local/bin/holdfast")
        files = re.findall(r"(/\S+) \(0x", call("ldd", world.program))
        # glibc loads it when a thread ends. A release does not link it, and every distribution has it.
        (libc,) = (file for file in files if file.endswith("/libc.so.6"))
        for file in (*files, libc.replace("libc.so.6", "libgcc_s.so.1")):
            (self.root / file[1:]).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(file, self.root / file[1:])
        (self.root / "etc/hosts").touch()
        (self.root / "etc/resolv.conf").touch()


class Machines:
    """Runs the pods whose image is in `images`. It restarts no container, and reports nothing of those in `silent`."""

    images = ("holdfast:local", "holdfast:next")

    def __init__(self, plane, kubectl):
        self.plane, self.world, self.image = plane, plane.world, Files(plane.world)
        self.running, self.volumes, self.silent, self.addresses = {}, {}, set(), itertools.count(10)
        # The names of the nodes' pods in the order of their deletion, and the most that were down at once.
        self.deleted, self.down_max = [], 0
        self.folder = self.world.path("kubelet")
        self.folder.mkdir()
        (self.folder / "kubectl").write_text(KUBECTL.format(folder=self.folder, real=kubectl))
        (self.folder / "kubectl").chmod(0o755)
        self.failure, self.stopping, self.thread = None, threading.Event(), threading.Thread(target=self.work)
        self.thread.start()

    def stop(self):
        self.stopping.set()
        self.thread.join()
        if self.failure:
            raise self.failure

    def work(self):
        try:
            while not self.stopping.wait(0.3):
                self.provide_volumes()
                pods = self.plane.all("pods")
                for pod in pods.values():
                    self.tend(pod)
                up = [name for name, pod in self.running.values() if is_node(name) and pod.main.poll() is None]
                self.down_max = max(self.down_max, 3 - len(up))
        except Exception as error:
            self.failure = error

    def provide_volumes(self):
        for name, claim in self.plane.all("persistentvolumeclaims").items():
            uid = claim["metadata"]["uid"]
            if (volume := f"pvc-{uid}") not in self.volumes:
                self.volumes[volume] = new_volume(self.world, 0, 10001, 0o2775)
                (self.volumes[volume] / "lost+found").mkdir(0o700)
                self.plane.request("POST", "/api/v1/persistentvolumes", {
                    "metadata": {"name": volume, "annotations": {"pv.kubernetes.io/provisioned-by": "test"}},
                    "spec": {"capacity": claim["spec"]["resources"]["requests"], "accessModes": ["ReadWriteOnce"],
                             "csi": {"driver": "test", "volumeHandle": volume},
                             "persistentVolumeReclaimPolicy": "Delete",
                             "claimRef": {"namespace": Pod.namespace, "name": name, "uid": uid}}})

    def tend(self, pod):
        name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        _, started = self.running.get(uid, (name, None))
        if "deletionTimestamp" in pod["metadata"]:
            if started and started.main.poll() is None:
                started.main.kill(signal.SIGTERM)
                return
            if self.running.pop(uid, None):
                started.host.unplug()
            if is_node(name):
                self.deleted.append(name)
            self.plane.request("DELETE", f"pods/{name}", {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})
        elif started:
            self.report(pod, started)
        elif "nodeName" not in pod["spec"]:
            self.plane.request("POST", f"pods/{name}/binding", {"metadata": {"name": name}, "target": {"name": "any"}})
        elif pod["spec"]["containers"][0]["image"] in self.images:
            self.start(pod)

    def start(self, pod):
        name, claims, found = pod["metadata"]["name"], {}, self.plane.all("persistentvolumeclaims")
        for volume in pod["spec"]["volumes"]:
            if source := volume.get("persistentVolumeClaim"):
                claim = found.get(source["claimName"])
                if not claim or claim["status"]["phase"] != "Bound" or "deletionTimestamp" in claim["metadata"]:
                    return
                claims[source["claimName"]] = self.volumes[claim["spec"]["volumeName"]]
        secrets = {secret: {key: base64.b64decode(value).decode() for key, value in each["data"].items()}
                   for secret, each in self.plane.all("secrets").items()}
        host = Host(self.plane.network, name, next(self.addresses))
        started = Pod(self.image, host, {"spec": {"template": pod}}, secrets, claims).run()
        self.running[pod["metadata"]["uid"]] = name, started
        self.plane.network.publish({f"{name}.holdfast-nodes.{Pod.namespace}.svc": each.host.address
                                    for name, each in self.running.values() if is_node(name)})
        log = self.folder / f"{pod['metadata']['labels'].get('job-name', name)}.log"
        log.unlink(missing_ok=True)
        log.symlink_to(started.main.log)

    def report(self, pod, started):
        name, status = pod["metadata"]["name"], started.main.poll()
        is_ready = (status is None and "readinessProbe" in started.spec["containers"][0]
                    and started.answers("readiness"))
        first, script = status is None and started.main.first_process(), self.folder / "next.exec"
        script.write_text(f'exec {shlex.join(started.main.entry(first))} "$@"' if first else "exit 1")
        script.replace(self.folder / f"{name}.exec")
        if name in self.silent:
            return
        phase = "Running" if status is None or is_node(name) else "Failed" if status else "Succeeded"
        was_ready = any(each["type"] == "Ready" and each["status"] == "True"
                        for each in pod["status"].get("conditions", []))
        if (phase, is_ready) != (pod["status"]["phase"], was_ready):
            self.set_status(name, phase, is_ready)

    def set_status(self, name, phase, is_ready):
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        self.plane.request("PATCH", f"pods/{name}/status", {"status": {
            "phase": phase, "conditions": [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}]}})

    def cut_kubelet(self, name, phase, is_ready):
        """The pod keeps this status, and `kubectl exec` fails for it. Its node goes on running."""
        self.silent.add(name)
        (self.folder / f"{name}.cut").touch()
        self.set_status(name, phase, is_ready)

    def pod(self, name): return next(pod for each, pod in list(self.running.values()) if each == name)


def is_node(name): return re.fullmatch(r"holdfast-\d+", name)
