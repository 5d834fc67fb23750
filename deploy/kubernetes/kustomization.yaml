# Generated from deploy/helm/flashsale by deploy/helm/generate.
# Create the two secrets (deploy/README.md), then run: kubectl apply -k deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - disruption.yaml
  - network.yaml
  - nodes.yaml
  - services.yaml
labels:
  - pairs:
      app.kubernetes.io/name: flashsale
# The generated name includes a content hash, so a pod keeps its configuration until it is deleted.
configMapGenerator:
  - name: flashsale
    files:
      - cluster.toml
images:
  - name: flashsale
    newName: flashsale
    newTag: 0.8.0
