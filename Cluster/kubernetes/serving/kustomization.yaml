# A server of a model, with a follower beside it. Docs/Operations/Containers.md explains it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - llama.yaml
images:
  # Name your own registry and tag here.
  - name: holdfast
    newName: holdfast
    newTag: local
  # Name the project's own image with the tag `server`, or your copy of it.
  - name: llama.cpp
    newName: ggml-org/llama.cpp
    newTag: server
