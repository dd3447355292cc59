apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
spec:
  # Change the number here. After `kubectl scale`, the next `apply` would stop the added voters all at once.
  replicas: 3
  # A recovery and a restore begin by scaling to 0.
  persistentVolumeClaimRetentionPolicy: {whenScaled: Retain, whenDeleted: Retain}
  serviceName: holdfast-nodes
  # The first pod cannot get ready without the others.
  podManagementPolicy: Parallel
  # A rolling update would delete a ready pod while another is unready. `admin update` restarts the pods instead.
  updateStrategy:
    type: OnDelete
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast
  template:
    metadata:
      labels:
        app.kubernetes.io/name: holdfast
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: holdfast
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: holdfast
      nodeSelector:
        # The processor that you built the image for.
        kubernetes.io/arch: amd64
      serviceAccountName: holdfast
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise each start would change the rights of every file.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: holdfast
          image: holdfast
          command: [holdfast, serve]
          env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: DOMAIN
              value: holdfast-nodes.$(NAMESPACE).svc
            - name: HOLDFAST_DATA
              value: /var/lib/holdfast
            - name: HOLDFAST_LISTEN
              value: 0.0.0.0:7001
            - name: HOLDFAST_ADVERTISE
              value: $(POD).$(DOMAIN):7001
            # Name every pod. If all of these are empty, they start a new cluster.
            - name: HOLDFAST_JOIN
              value: holdfast-0.$(DOMAIN),holdfast-1.$(DOMAIN),holdfast-2.$(DOMAIN)
            - name: HOLDFAST_SECRET_FILE
              value: /run/holdfast/secret
            - name: HOLDFAST_JOIN_TOKEN
              valueFrom:
                secretKeyRef:
                  name: holdfast-join
                  key: token
                  optional: true
            - name: HOLDFAST_CERTIFICATE_NAMES
              value: holdfast,holdfast.$(NAMESPACE),holdfast.$(NAMESPACE).svc,holdfast.$(NAMESPACE).svc.cluster.local
            # For commands that you run with kubectl exec.
            - name: HOLDFAST_LOCAL
              value: /var/lib/holdfast
          ports:
            - name: https
              containerPort: 7001
          # A node that mends its data at the start may take 15 minutes.
          startupProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 180
          livenessProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            requests:
              cpu: 500m
              memory: 1Gi
            limits:
              memory: 4Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: secret, mountPath: /run/holdfast, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: secret
          secret:
            secretName: holdfast
            # Only a pod with an empty volume reads it.
            optional: true
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 100Gi
