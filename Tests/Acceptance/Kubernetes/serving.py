"""The examples in Cluster/kubernetes/serving."""

import base64

import pytest

from harness.checks import expect, same
from harness.clients import find

pytestmark = pytest.mark.xdist_group("updates")


def test_the_serving_pods_are_not_the_first_to_be_evicted(operator):
    operator.machines.images = ()
    operator("kubectl apply -k Cluster/kubernetes/serving")
    pods = operator.until("there were pods", lambda: operator.plane.all("pods"))
    same({pod["status"]["qosClass"] for pod in pods.values()}, {"Burstable"}, "their class is")


def test_the_recipe_for_image_volumes_gives_a_name_trust_and_a_secret(operator):
    """crane stands in for containerd, with only the files of the recipe."""
    operator(operator.page("Kubernetes"))
    operator.store()
    operator(operator.page("Image volumes", page="Tools"), NAMESPACE="models")
    secret = operator.plane.all("secrets")["holdfast-pull"]["data"][".dockerconfigjson"]
    (operator.home / "config.json").write_bytes(base64.b64decode(secret))
    # Nothing routes services here, so a node takes the service's address.
    address, name = (operator.home / "hosts").read_text().split()
    host = operator.machines.pod("holdfast-1").host
    host.ip(f"address add {address}/32 dev eth0")
    operator.plane.network.ip(f"route add {address} via {host.address}")

    def crane(words, **options):
        return operator(f"unshare --mount sh -ec 'mount --bind hosts /etc/hosts; {find('conda/crane')} {words}'",
                        **{"DOCKER_CONFIG": ".", "SSL_CERT_FILE": "ca.crt"} | options)
    image = f"{name}:7001/team/llama"
    crane(f"digest {image}:1", SSL_CERT_FILE="", status=1, says="unknown authority")
    crane(f"digest {image}:1", DOCKER_CONFIG="none", status=1, says="UNAUTHORIZED")
    digest = crane(f"digest {image}:1").strip()
    operator.edit("serving/image-volume.yaml", r"NAMESPACE(\.svc.*@)DIGEST", rf"models\1{digest}")
    operator("kubectl apply -f Cluster/kubernetes/serving/image-volume.yaml")
    (volume,) = operator.plane.all("pods")["llama-image-volume"]["spec"]["volumes"]
    expect("weights.bin" in crane(f"export {volume['image']['reference']} - | tar t"), "the image lacks the model")
