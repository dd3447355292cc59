# One address for each pod, by which another Kubernetes cluster reaches it. Apply this at both sites:
#
#   kubectl apply -f Cluster/kubernetes/second-site.yaml
#
# Add your cloud's annotation for an internal load balancer, and one more Service for each further pod.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-0
spec:
  type: LoadBalancer
  # A standby must also reach a node that is not ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: holdfast
    statefulset.kubernetes.io/pod-name: holdfast-0
  ports:
    - {name: https, port: 7001, targetPort: https}
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast-1
spec:
  type: LoadBalancer
  # A standby must also reach a node that is not ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: holdfast
    statefulset.kubernetes.io/pod-name: holdfast-1
  ports:
    - {name: https, port: 7001, targetPort: https}
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast-2
spec:
  type: LoadBalancer
  # A standby must also reach a node that is not ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: holdfast
    statefulset.kubernetes.io/pod-name: holdfast-2
  ports:
    - {name: https, port: 7001, targetPort: https}
