"""A recovery and a restore, with the commands of Docs/Operations/Containers.md."""

import os
import re
import signal
import subprocess

import pytest

from harness.checks import expect, same

from ..Watch.pods import new_volume

pytestmark = pytest.mark.xdist_group("disasters")
ADMIN = "Cluster/kubernetes/admin"
STOP = "kubectl scale statefulset/holdfast --replicas=0"


@pytest.mark.parametrize("survivor", [0, 1, 2])
def test_any_volume_can_be_the_survivor(operator, survivor):
    """One other volume is gone, and the third has old data that must not start."""
    operator(operator.page("Kubernetes"))
    operator.store()
    before, lost, stale = operator.claims(), (survivor + 1) % 3, (survivor + 2) % 3
    recover = f"{ADMIN} recover {survivor}"
    operator(recover, "yes\n", status=1, says="Stop the nodes first")
    operator.break_node(stale)
    operator(f"kubectl delete pvc/data-holdfast-{lost} pod/holdfast-{lost}")
    operator.wait_for_ready(0)
    operator.until("the empty pod ran", lambda: f"holdfast-{lost}" in dict(operator.machines.running.copy().values()))
    operator(STOP)
    operator(f"{ADMIN} recover 3", "yes\n", status=1, says="has no volume")
    operator(f"{ADMIN} recover {lost}", "yes\n", status=1, says="cannot be recovered")
    operator(f"{ADMIN} recover {stale}", "no\n", status=1, says="Its log ends at term")
    operator(operator.page("Recover a lost quorum").replace("recover 2", f"recover {survivor}"), "yes\n")
    claim = f"data-holdfast-{survivor}"
    same(operator.claims()[claim], before[claim], "the survivor's volume is")
    operator.has_kept(before[f"data-holdfast-{stale}"])
    operator.finds_it_stored()
    operator(recover, "yes\n", status=1, says="Stop the nodes first")


def test_a_later_pod_of_five_can_be_the_survivor(operator):
    """The first three pods lose their volumes. They found nothing, before the recovery or after it."""
    later = ",holdfast-3.$(DOMAIN),holdfast-4.$(DOMAIN)"
    operator.edit("nodes.yaml", "replicas: 3", "replicas: 5")
    operator(operator.page("Kubernetes"), says="Name every pod in HOLDFAST_JOIN")
    operator.edit("nodes.yaml", r"holdfast-2\.\$\(DOMAIN\)", r"\g<0>" + later)
    expect("Warning" not in operator(f"exec 2>&1\n{operator.page('Update')}"), "the update has warned again")
    operator.finds_voters(5)
    operator.store()
    operator("kubectl delete --wait=false {pvc/data-,pod/}holdfast-{0,1,2}")
    operator.until("the empty pods had given up", lambda: 3 == sum(
        pod.main.poll() == 1 for _, pod in operator.machines.running.copy().values()))
    # The recovery must not rely on the longer list.
    operator.edit("nodes.yaml", re.escape(later), "")
    operator("kubectl apply -k Cluster/kubernetes")
    operator(operator.page("Recover a lost quorum").replace("recover 2", "recover 3"), "yes\n")
    operator.finds_it_stored(5)


def install_with_a_backup(operator, excluded=None):
    """The repository is a folder that all pods have. Returns the variables for the commands of the page."""
    folder = new_volume(operator.world, 10001, 10001)
    operator.edit("nodes.yaml", "      volumes:\n", "            - {name: backups, mountPath: /backups}\n"
                  f"      volumes:\n        - {{name: backups, hostPath: {{path: {folder}}}}}\n")
    operator(operator.page("Kubernetes"))
    operator("holdfast backup init file:///backups/all --json |"
             "python3 -c 'import json, sys; print(json.load(sys.stdin)[\"key\"])' >backup.key")
    if excluded:
        operator(f"holdfast backup schedule set --exclude '{excluded}'")
    operator.store()
    operator("holdfast backup run")
    return {"URL": "file:///backups/all", "AWS_ACCESS_KEY_ID": "unused", "AWS_SECRET_ACCESS_KEY": "unused"}


def test_a_restore_into_an_empty_namespace_forms_a_cluster(operator):
    """Without the secret, the empty pods start no cluster before the restore."""
    variables = install_with_a_backup(operator)
    operator("kubectl delete -k Cluster/kubernetes --cascade=foreground; kubectl delete pvc,secret --all")
    operator("kubectl apply -k Cluster/kubernetes")
    operator.until("the pods had refused to start", lambda: 3 == sum(
        pod.main.poll() == 64 for _, pod in operator.machines.running.copy().values()))
    operator(operator.page("Restore a backup"), "yes\n", **variables)
    operator.finds_it_stored()


def test_a_new_volume_is_as_large_as_the_largest(operator):
    """Two volumes have grown, in different units. One pod gets a new volume, and then all do."""
    def sizes():
        claims = operator.plane.all("persistentvolumeclaims")
        return [claims[name]["spec"]["resources"]["requests"]["storage"] for name in sorted(claims)]

    operator.plane.request("POST", "/apis/storage.k8s.io/v1/storageclasses", {
        "metadata": {"name": "growing", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        "provisioner": "test", "allowVolumeExpansion": True})
    variables = install_with_a_backup(operator)
    for number, size in ((0, "900Gi"), (2, "1T")):
        operator.plane.request("PATCH", f"persistentvolumeclaims/data-holdfast-{number}",
                               {"spec": {"resources": {"requests": {"storage": size}}}})
    operator(f"{ADMIN} replace 1", "yes\n")
    same(sizes(), ["900Gi", "1T", "1T"], "after the replacement, the sizes are")
    operator(operator.page("Restore a backup"), "yes\n", **variables)
    same(sizes(), ["1T"] * 3, "after the restore, the sizes are")
    operator.finds_it_stored()


def test_a_restore_that_fails_or_is_interrupted_starts_no_node(operator):
    """It keeps the old volumes, and the next run goes on with the same Job."""
    operator.edit("nodes.yaml", "          ports:\n",
                  "          envFrom: [secretRef: {name: own, optional: true}]\n          ports:\n")
    variables, plane = install_with_a_backup(operator), operator.plane
    before, secret = operator.claims(), plane.all("secrets")["holdfast"]["data"]
    page = operator.page("Restore a backup")
    prepare = page[:page.index(ADMIN)]
    operator(f"{prepare}{ADMIN} restore", "yes\n", status=1, says="The Job has failed",
             **variables | {"URL": "file:///backups/mistyped"})
    same(operator.claims(), before, "after a mistyped URL, the claims are")
    operator(f"kubectl delete secret holdfast-restore\n{prepare}", **variables)
    operator(f"{ADMIN} restore --at '2001-01-01 00:00:00'", "yes\n", status=1, says="The Job has failed")
    same(plane.all("pods"), {}, "after a failed restore, the pods are")
    expect("holdfast" not in plane.all("secrets"), "empty pods could start a cluster with the old secret")

    def jobs(): return plane.all("/apis/batch/v1/namespaces/models/jobs")
    script = operator.world.spawn(operator.words(f"exec {ADMIN} restore <<<yes"), cwd=operator.home,
                                  env=operator.environment, stdout=subprocess.DEVNULL, start_new_session=True)
    (job,) = operator.until("the restore had begun", lambda: [
        name for name, each in jobs().items()
        if "restore" in each["spec"]["template"]["spec"]["containers"][0]["command"]])
    os.killpg(script.pid, signal.SIGKILL)
    same([each["secretRef"]["name"] for each in jobs()[job]["spec"]["template"]["spec"]["containers"][0]["envFrom"]],
         ["own", "holdfast-restore"], "the Job takes variables from")
    operator(f"{ADMIN} restore", "yes\n", status=1, says="kubectl delete configmap holdfast-admin")
    operator("kubectl delete configmap holdfast-admin")
    operator(f"{ADMIN} recover 1", "yes\n", status=1, says="Another Job exists")
    output = operator(f"{ADMIN} restore; {ADMIN} update", says=job)
    expect("job.batch" not in output, "a second Job was created")
    operator.has_kept(*before.values())
    operator.finds_it_stored()
    same((list(plane.all("secrets")), jobs()), (["holdfast"], {}), "the secrets and Jobs that are left are")
    expect(plane.all("secrets")["holdfast"]["data"] != secret, "the new cluster has the old secret")


def test_mistakes_and_a_second_operator_stop_no_second_voter(operator):
    """Claims lack their label, a restore gets --help, two replacements begin together, and a kubelet is silent."""
    variables, machines = install_with_a_backup(operator), operator.machines
    before = operator.claims()
    operator("kubectl label pvc/data-holdfast-1 pvc/data-holdfast-2 app.kubernetes.io/name-")
    operator(f"{ADMIN} restore --help", status=1, says="takes no --help")
    operator(operator.page("Restore a backup"), "yes\n", **variables)
    operator.has_kept(*before.values())
    operator.finds_it_stored()

    machines.deleted.clear()
    operator(f"{ADMIN} replace 1 <<<yes & {ADMIN} replace 2 <<<yes & wait", says="Another admin")
    same(len(machines.deleted), 1, "the number of deleted pods is")

    machines.deleted.clear()
    machines.cut_kubelet("holdfast-2", "Pending", False)
    machines.pod("holdfast-1").main.kill()
    operator.wait_for_ready(1)
    operator.name_image("mistyped")
    operator(operator.page("Update"), status=1, says="The time is over", WAIT_SECONDS="4")
    same(machines.deleted, [], "the deleted pods are")


def test_the_only_voter_is_not_replaced(operator):
    """The backup lacks a model, so the other two pods get ready, but stay learners."""
    variables, page = install_with_a_backup(operator, excluded="team/*"), operator.page("Restore a backup")
    operator(page[:page.index(f"{ADMIN} update")], "yes\n", **variables)
    operator.wait_for_ready(3)
    before = operator.claims()
    operator(f"{ADMIN} replace 0", "yes\n", status=1, says="no majority")
    same(operator.claims(), before, "the claims are")
