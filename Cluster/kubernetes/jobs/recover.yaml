# The Job of `admin recover N`, which lays this file over the pod of the nodes, and adds the survivor's volume.
# So the Job has the nodes' image, user and service account. It changes nothing until `admin` adds --yes.
apiVersion: batch/v1
kind: Job
metadata:
  labels:
    app.kubernetes.io/name: holdfast-job
spec:
  # Only a person starts a second attempt.
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: holdfast
          startupProbe: null
          livenessProbe: null
          readinessProbe: null
          command: [holdfast, cluster, recover, --from-survivors, --data=/var/lib/holdfast]
          env:
            - {name: HOLDFAST_LOCAL, $patch: delete}
