# Only the nodes and their Jobs have this account, so a cloud role for it reaches no other pod.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast
