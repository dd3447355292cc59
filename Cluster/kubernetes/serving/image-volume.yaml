# A server whose model is an image volume. Docs/Operations/Tools.md explains what its machine needs.
# Replace NAMESPACE and DIGEST, and name the image of llama.cpp.
apiVersion: v1
kind: Pod
metadata:
  name: llama-image-volume
spec:
  automountServiceAccountToken: false
  imagePullSecrets:
    - name: holdfast-pull
  securityContext:
    runAsNonRoot: true
    runAsUser: 10001
    runAsGroup: 10001
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: server
      image: ggml-org/llama.cpp:server
      command: [/app/llama-server, --model, /model/model.gguf, --host, 0.0.0.0, --port, "8000"]
      readinessProbe:
        httpGet: {path: /health, port: 8000}
      # For a model of 5 GB.
      resources:
        requests: {cpu: "4", memory: 8Gi, ephemeral-storage: 100Mi}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      volumeMounts:
        - {name: model, mountPath: /model, readOnly: true}
  volumes:
    - name: model
      image:
        # A digest, because a machine does not pull a tag again when an alias moves.
        reference: holdfast.NAMESPACE.svc:7001/team/llama@DIGEST
