# Gives each pod its stable name.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes
spec:
  clusterIP: None
  # The nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: holdfast
  ports:
    - {name: https, port: 7001, targetPort: https}
---
# One address for clients. It leads only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: holdfast
spec:
  # A client opens several connections, and expects the same node behind all of them.
  sessionAffinity: ClientIP
  selector:
    app.kubernetes.io/name: holdfast
  ports:
    - {name: https, port: 7001, targetPort: https}
