# The Job of `admin restore`, which lays this file over the pod of the nodes, and adds a new volume for pod 0.
# So the Job has the nodes' image, user, variables and service account, and with these their cloud role.
# `admin` also appends the secret holdfast-restore to `envFrom`, for AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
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
          command:
            - holdfast
            - backup
            - restore
            - --repository=$(REPOSITORY)
            - --key=/run/holdfast/key
            - --secret-file=/run/holdfast/secret
            - --data=/var/lib/holdfast
            - --listen=holdfast-0.$(DOMAIN):7001
          env:
            - {name: HOLDFAST_LOCAL, $patch: delete}
            - name: REPOSITORY
              valueFrom:
                secretKeyRef: {name: holdfast-restore, key: repository}
      volumes:
        - name: secret
          secret: {secretName: holdfast-restore, optional: false}
