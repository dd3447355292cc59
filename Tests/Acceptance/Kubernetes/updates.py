"""Updates and a new volume, with the commands of Docs/Operations/Containers.md."""

import json
import subprocess

import pytest

from harness.checks import same

from ..Watch.pods import call

# The tests of a group run one after another, because each has its own control plane.
pytestmark = pytest.mark.xdist_group("updates")
ADMIN = "Cluster/kubernetes/admin"
STRATEGY = "  updateStrategy:\n    type: OnDelete\n"


def install_with_rolling_updates(operator):
    """The manifests of release 0.2.0 name no strategy."""
    operator.edit("nodes.yaml", STRATEGY, "")
    operator("\n".join(operator.page("Kubernetes").splitlines()[:2]))
    operator.until("all were available", lambda: operator.stateful()["status"].get("availableReplicas") == 3)
    operator.edit("nodes.yaml", "  minReadySeconds", STRATEGY + "  minReadySeconds")


def test_a_rolling_update_loses_the_quorum(operator):
    """This is why the manifest has OnDelete."""
    install_with_rolling_updates(operator)
    operator.break_node(0)
    operator("kubectl set image statefulset/holdfast holdfast=holdfast:mistyped")
    operator.until("a second voter was deleted", lambda: operator.machines.deleted == ["holdfast-2"])
    operator.wait_for_ready(0)
    operator("kubectl exec holdfast-1 -- holdfast cluster status --timeout 5", status=69)
    operator(f"{ADMIN} update", status=1, says="restarts these pods by itself")


def test_no_update_takes_down_a_second_voter(operator):
    """The change of the strategy restarts nothing. A mistyped image stops one pod, and an unready pod goes first."""
    machines, update = operator.machines, operator.page("Update")
    install_with_rolling_updates(operator)
    operator.store()
    operator(operator.page("Update", 1))
    operator(update)
    same(machines.deleted, [], "the change of the strategy has deleted")

    machines.down_max = 0
    operator.break_node(0)
    operator.name_image("mistyped")
    operator(update, status=1, says="not ready: holdfast-0.", WAIT_SECONDS="15")
    same(machines.deleted, ["holdfast-0"], "the mistyped image has deleted")
    operator("kubectl exec holdfast-1 -- holdfast key put a b")
    operator.name_image("next")
    operator(update)
    same(machines.deleted[1:], ["holdfast-0", "holdfast-2", "holdfast-1"], "the corrected image has deleted")
    same({pod["spec"]["containers"][0]["image"] for pod in operator.plane.all("pods").values()}, {"holdfast:next"},
         "the images are")

    operator.name_image("mistyped")
    operator(update, status=1, says="not ready: holdfast-2.", WAIT_SECONDS="15")
    operator.name_image("next")
    operator(update)
    same(machines.deleted[4:], ["holdfast-2", "holdfast-2"], "in a whole cluster, the mistake has deleted")
    same(machines.down_max, 1, "the most nodes that were down at once is")
    operator.finds_it_stored()


def test_an_update_does_not_trust_a_late_report(operator):
    """It mends a mistyped first image. Later it restarts nothing beside a dead node whose pod still counts as ready."""
    machines, update = operator.machines, operator.page("Update")
    operator.name_image("mistyped")
    operator(operator.page("Kubernetes"), status=1, says="not ready", WAIT_SECONDS="5")
    operator.name_image("local")
    operator(update)
    machines.deleted.clear()
    machines.silent.add("holdfast-1")
    machines.pod("holdfast-1").main.kill()
    operator.name_image("next")
    operator(update, status=1, says="holdfast-1 does not answer", WAIT_SECONDS="10")
    same(machines.deleted, [], "the update has deleted")


def test_an_update_does_not_trust_a_pending_phase_while_kubelets_are_silent(operator):
    """Node 0 is down, and node 2 runs in a pod that seems pending. Then the other kubelets fall silent too."""
    machines = operator.machines
    operator(operator.page("Kubernetes"))
    operator.break_node(0)
    operator.name_image("next")
    for name, phase, is_ready in ((2, "Pending", False), (1, "Running", True), (0, "Running", False),
                                  (1, "Running", False)):
        machines.cut_kubelet(f"holdfast-{name}", phase, is_ready)
        operator(operator.page("Update"), status=1, says="The time is over", WAIT_SECONDS="3")
        same(machines.deleted, [], f"without the kubelet of pod {name}, the update has deleted")


def test_a_pod_gets_a_new_volume_only_beside_a_quorum(operator):
    operator(operator.page("Kubernetes"))
    operator.store()
    before, replace = operator.claims(), operator.page("Replace a volume")
    operator.break_node(1)
    operator(f"{ADMIN} replace 2", "yes\n", status=1, says="not ready: holdfast-1")
    operator(replace, "no\n", status=1, says="Nothing was changed")
    operator("holdfast automation pause")
    operator(replace, "yes\n", status=1, says="automation resume")
    operator("holdfast automation resume")
    same(operator.claims(), before, "after three refusals, the claims are")
    operator(replace, "yes\n")
    operator.has_kept(before["data-holdfast-1"])
    operator.finds_it_stored()


def test_the_leader_is_not_replaced_while_the_others_cannot_reach_each_other(operator):
    def roles(number):
        nodes = json.loads(operator(f"kubectl exec holdfast-{number} -- holdfast cluster status --json"))["nodes"]
        return {int(each["endpoint"].split(".")[0][-1]): each["role"] for each in nodes}

    operator(operator.page("Kubernetes"))
    (leader,) = (number for number, role in roles(0).items() if role == "leader")
    first, second = {0, 1, 2} - {leader}
    hosts = [operator.machines.pod(f"holdfast-{number}").host for number in (first, second)]
    for host, other in (hosts, hosts[::-1]):
        host.ip(f"route add blackhole {other.address}/32")
    operator.until("the link was cut", lambda: roles(first)[second] == "unreachable")
    operator(f"{ADMIN} replace {leader}", "yes\n", status=1, says="finds another node silent")
    operator("holdfast key put colour blue")


def test_the_script_stays_in_the_namespace_in_which_it_began(operator):
    """No machine runs the pods of the other namespace."""
    operator(operator.page("Kubernetes"))
    before, use, log = operator.claims(), "kubectl config set-context --current --namespace=", operator.home / "said"
    operator(f"kubectl create namespace staging; {use}staging; kubectl apply -k Cluster/kubernetes")
    script = operator.world.spawn(operator.words(f"exec {ADMIN} replace 1 2>{log}"), cwd=operator.home,
                                  env=operator.environment, stdin=subprocess.PIPE)
    operator.until("the script asked", lambda: log.exists() and "Type yes" in log.read_text())
    operator(f"{use}models")
    script.communicate(b"yes\n", timeout=180)
    same((script.returncode, operator.claims()), (1, before), "the status and the claims are")


def test_a_volume_with_writes_that_the_others_lack_is_not_replaced(operator):
    """The other two volumes come back from older snapshots."""
    def scale(count):
        operator(f"kubectl scale statefulset/holdfast --replicas={count}")
        operator.until(f"{count} pods existed", lambda: len(operator.plane.all("pods")) == count)

    operator(operator.page("Kubernetes"))
    before = operator.claims()
    folders = [operator.machines.volumes[before[f"data-holdfast-{number}"]] for number in (0, 1)]
    scale(0)
    for folder in folders:
        call("cp", "-a", folder, f"{folder}.snapshot")
    scale(3)
    operator(f"{ADMIN} update")
    operator.store()
    scale(0)
    for folder in folders:
        call("sh", "-ec", f"mv {folder} {folder}.newer; mv {folder}.snapshot {folder}")
    scale(2)
    operator.wait_for_ready(2)
    operator("holdfast key put other write")
    scale(3)
    operator.until("the status named the writes",
                   lambda: "cluster orphans" in operator("holdfast cluster status || true"))
    # During an election, the script refuses for another reason.
    operator.until("the script named the writes", lambda: "writes that the others lack" in operator(
        f"{ADMIN} replace 2 2>&1", "yes\n", status=1))
    same(operator.claims(), before, "the claims are")
