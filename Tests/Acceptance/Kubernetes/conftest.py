"""An operator who types the commands of the manual."""

import re
import shutil
import subprocess

import pytest

from harness.checks import expect, same
from harness.clients import find
from harness.manual import fenced
from harness.paths import DOCS, REPOSITORY
from harness.waits import until

from ..Watch.containers import need
from ..Watch.pods import PLAIN
from .control_plane import ControlPlane
from .machines import Machines


class Operator:
    """Works in a copy of Cluster/kubernetes. Calling it runs shell commands, and returns their output."""

    def __init__(self, world):
        self.world, self.home, self.plane = world, world.path("home"), ControlPlane(world)
        self.manifests = shutil.copytree(REPOSITORY / "Cluster/kubernetes", self.home / "Cluster/kubernetes")
        self.machines = Machines(self.plane, find("control-plane/kubectl"))
        self.environment = {"PATH": f"{self.machines.folder}:{PLAIN['PATH']}", "HOME": str(self.home),
                            "KUBECONFIG": str(self.plane.settings), "WAIT_SECONDS": "180"}
        # As an operator's login does, it reaches the cluster.
        (self.machines.folder / "holdfast").write_text('#!/bin/sh\nexec kubectl exec holdfast-0 -- holdfast "$@"\n')
        (self.machines.folder / "holdfast").chmod(0o755)

    def words(self, script): return [*self.plane.network.enter, "bash", "-euc", script]

    def __call__(self, script, answer="", status=0, says="", **variables):
        done = subprocess.run(self.words(script), input=answer, capture_output=True, text=True, timeout=900,
                              cwd=self.home, env=self.environment | variables)
        print(f"$ {script}\n{done.stdout}{done.stderr}")
        expect(done.returncode == status and says in " ".join((done.stdout + done.stderr).split()),
               f"{script} ended with {done.returncode}: {(done.stdout + done.stderr)[-900:]}")
        return done.stdout

    def page(self, heading, number=0, page="Containers"):
        """A block of commands below this heading."""
        text = (DOCS / f"Operations/{page}.md").read_text()
        return fenced(re.split(f"^#+ {heading}$", text, flags=re.M)[1])[number]

    def edit(self, file, old, new):
        text, count = re.subn(old, new, (self.manifests / file).read_text())
        same(count, 1, f"the places of {old} in {file} are")
        (self.manifests / file).write_text(text)

    def name_image(self, tag): self.edit("kustomization.yaml", "newTag: .*", f"newTag: {tag}")

    def until(self, what, condition): return until(what, condition, 180, pause=0.5)

    def wait_for_ready(self, count):
        self.until(f"{count} pods were ready", lambda: self.stateful()["status"].get("readyReplicas", 0) == count)

    def break_node(self, number):
        self.machines.pod(f"holdfast-{number}").main.kill()
        self.wait_for_ready(2)

    def stateful(self): return self.plane.request("GET", "/apis/apps/v1/namespaces/models/statefulsets/holdfast")

    def claims(self):
        return {name: each["spec"]["volumeName"] for name, each in self.plane.all("persistentvolumeclaims").items()}

    def store(self):
        self("holdfast key put colour blue")
        folder = self.machines.pod("holdfast-0").volumes["tmp"] / "model"
        folder.mkdir()
        (folder / "weights.bin").write_bytes(self.world.random.randbytes(1 << 20))
        self("holdfast model push team/llama@1 /tmp/model; holdfast cluster status --wait complete")

    def finds_voters(self, count):
        def voters(): return re.findall('"role" *: *"(?:leader|follower)"', self("holdfast cluster status --json"))
        self.until(f"{count} nodes voted", lambda: len(voters()) == count)

    def finds_it_stored(self, count=3):
        """So many pods vote, and each has what `store` has written."""
        self.finds_voters(count)
        for number in range(count):
            command = f"kubectl exec holdfast-{number} -- holdfast"
            same(self(f"{command} key get colour").strip(), "blue", "the key is")
            self(f"{command} model pull team/llama@1 /tmp/pulled-{next(self.world.numbers)}")

    def has_kept(self, *volumes):
        found = self.plane.all("/api/v1/persistentvolumes")
        for volume in volumes:
            same(found[volume]["spec"]["persistentVolumeReclaimPolicy"], "Retain", f"the policy of {volume} is")
            expect(volume not in self.claims().values(), f"{volume} is still in use")


@pytest.fixture
def operator(world):
    need("ip", "openssl")
    made = Operator(world)
    yield made
    made.machines.stop()
