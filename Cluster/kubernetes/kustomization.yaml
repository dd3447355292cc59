# Three nodes. Docs/Operations/Containers.md explains them.
#
#   kubectl create secret generic holdfast --from-literal=secret="$(openssl rand -hex 32)"
#   kubectl apply -k Cluster/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - account.yaml
  - nodes.yaml
  - services.yaml
  - budget.yaml
images:
  # Name your own registry and tag here.
  - name: holdfast
    newName: holdfast
    newTag: local
