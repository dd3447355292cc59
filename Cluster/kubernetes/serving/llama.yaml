apiVersion: apps/v1
kind: Deployment
metadata:
  name: llama
spec:
  # During a rollout, one replica answers while the other loads.
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: llama
  template:
    metadata:
      labels:
        app.kubernetes.io/name: llama
    spec:
      nodeSelector:
        # The processor that you built the image for.
        kubernetes.io/arch: amd64
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        # The server starts only when the model is there.
        - name: fetch
          image: holdfast
          command: [holdfast, model, follow, team/llama@prod, /models/llama, --once]
          env: &follower
            - name: HOLDFAST_ENDPOINT
              value: holdfast-0.holdfast-nodes,holdfast-1.holdfast-nodes,holdfast-2.holdfast-nodes
            # The follower reads a renewed token from a file without a restart.
            - name: HOLDFAST_TOKEN_FILE
              value: /run/holdfast/token
          resources: &following
            requests: {cpu: 250m, memory: 512Mi, ephemeral-storage: 100Mi}
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: models, mountPath: /models}
            - {name: token, mountPath: /run/holdfast, readOnly: true}
      containers:
        - name: server
          image: llama.cpp
          # The lock keeps the follower from removing the version that is loaded.
          command:
            - sh
            - -ec
            - |
              version=`realpath /models/llama/current`
              echo "$version" >/tmp/loaded
              exec flock --shared --no-fork "$version" \
                /app/llama-server --model "$version/model.gguf" --host 0.0.0.0 --port 8000
          ports:
            - name: http
              containerPort: 8000
          # Restarts the server when the follower has switched to another version.
          livenessProbe:
            exec:
              command: [sh, -c, 'test /models/llama/current -ef "`cat /tmp/loaded`"']
            initialDelaySeconds: 5
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 1
          readinessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 5
          # For a model of 5 GB. The volume `models` holds up to three versions, and counts as ephemeral storage.
          resources:
            requests: {cpu: "4", memory: 8Gi, ephemeral-storage: 16Gi}
          securityContext: *restricted
          volumeMounts:
            - {name: models, mountPath: /models, readOnly: true}
            - {name: tmp, mountPath: /tmp}
        - name: follower
          image: holdfast
          # The check passes when the server has loaded the active version, and answers. Rollouts rely on that.
          command:
            - holdfast
            - model
            - follow
            - team/llama@prod
            - /models/llama
            - --check-grace=5m
            - >-
              --check=test "$HOLDFAST_MODEL_PATH" -ef "`cat /server/loaded`" &&
              bash -c 'exec 3<>/dev/tcp/127.0.0.1/8000 && printf "GET /health HTTP/1.0\r\n\r\n" >&3 &&
              head -n 1 <&3 | grep -q " 200 "'
          env: *follower
          resources: *following
          securityContext: *restricted
          volumeMounts:
            - {name: models, mountPath: /models}
            - {name: token, mountPath: /run/holdfast, readOnly: true}
            - {name: tmp, mountPath: /server, readOnly: true}
      volumes:
        - name: models
          emptyDir: {}
        - name: tmp
          emptyDir: {}
        - name: token
          secret:
            secretName: llama-token
---
apiVersion: v1
kind: Service
metadata:
  name: llama
spec:
  selector:
    app.kubernetes.io/name: llama
  ports:
    - {name: http, port: 8000, targetPort: http}
