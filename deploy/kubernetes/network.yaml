# Generated from deploy/helm/flashsale by deploy/helm/generate.
# Defense in depth on top of certificates and tokens. Probes come from the pod's host, which is always allowed.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: flashsale
  labels:
    app.kubernetes.io/name: flashsale
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: flashsale
  policyTypes:
    - Ingress
  ingress:
    - ports:
        - port: https
    - from:
        - podSelector: {}
      ports:
        - port: operators
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: flashsale
      ports:
        - port: peers
