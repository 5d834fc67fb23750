# Generated from deploy/helm/flashsale by deploy/helm/generate.
# Three replicas need two for a quorum, so evict at most one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: flashsale
  labels:
    app.kubernetes.io/name: flashsale
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: flashsale
