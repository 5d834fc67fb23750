# Generated from deploy/helm/flashsale by deploy/helm/generate.
# Routes clients to ready nodes. It does not expose operator routes or metrics.
apiVersion: v1
kind: Service
metadata:
  name: flashsale
  labels:
    app.kubernetes.io/name: flashsale
spec:
  selector:
    app.kubernetes.io/name: flashsale
  ports:
    - name: https
      port: 443
      targetPort: https
---
# For a gate's proxy. A node without a quorum is not ready, but still accepts passes.
apiVersion: v1
kind: Service
metadata:
  name: flashsale-gates
  labels:
    app.kubernetes.io/name: flashsale
spec:
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: flashsale
  ports:
    - name: https
      port: 443
      targetPort: https
---
# Gives each node a DNS name. Nodes must resolve each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: flashsale-nodes
  labels:
    app.kubernetes.io/name: flashsale
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: flashsale
  ports:
    - name: https
      port: 8080
      targetPort: https
    - name: operators
      port: 7080
      targetPort: operators
    - name: peers
      port: 9080
      targetPort: peers
