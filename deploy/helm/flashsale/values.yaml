# deploy/README.md has the procedures. NAME below is the release's name, with the prefix `flashsale-` unless it starts
# with `flashsale`. A running pod keeps its image and settings until deploy/helm/roll recreates it.

image:
  # No image is published. Build deploy/Dockerfile and push it to your registry.
  repository: flashsale
  # Defaults to the chart's version.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Any settings of cluster.toml, in YAML. A repeated section such as [[webhook]] is a list, and null removes a default.
# The chart sets [[node]], `storage.data` and `tls.directory`.
#
# The settings are stored in a ConfigMap, so write a secret as "file:/etc/flashsale/tokens/KEY" or "env:VARIABLE".
config:
  cluster:
    # Neither the name nor the number of shards can change. Use 12 shards to grow to six storage nodes.
    name: flashsale
    shards: 3
    replicas: 3
    # Without `config.backup`, set it to false once the cluster runs, so that pods with empty volumes cannot create a second cluster.
    bootstrap: true
  auth:
    buyers: service
    tokens:
      admin: ["file:/etc/flashsale/tokens/admin"]
      service: ["file:/etc/flashsale/tokens/service"]
  limits:
    # Time for Kubernetes to stop routing connections to a terminating pod.
    drain_notice: 10s

# Secrets that you create. Pods wait until both exist.
secrets:
  # The files of `flashsale certs`, without ca.key. Defaults to NAME-tls.
  tls: ""
  # Each key becomes a file in /etc/flashsale/tokens. Defaults to NAME-tokens.
  tokens: ""

# Additions to every pod, in the format of Kubernetes. Use them for other Secrets, mail templates or a backup volume.
# /tmp is on the host's disk, unless you mount a volume there. `backup verify` needs room in it for a whole backup.
env: []
envFrom: []
volumes: []
volumeMounts: []
serviceAccountName: ""

# If true, new pods mount their volumes but start no node, so that `kubectl exec` can run `flashsale restore`.
maintenance: false

# Must cover the leadership transfer, `config.limits.drain_notice` and up to 10 s for in-flight requests.
terminationGracePeriodSeconds: 90

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

# The storage nodes run in the pods NAME-1, NAME-2 and so on.
storage:
  # In a running cluster, a change also needs `flashsale cluster add-node` or `remove-node`.
  count: 3
  # Node ids by pod ordinal, such as {"2": 12}. The default is the ordinal. A cluster never reuses an id.
  ids: {}
  # Zones by pod ordinal, such as {"1": eu-west-1a}. They matter with more storage nodes than replicas. They do not
  # move pods, so enter the zones of the pods' volumes, then restart and rebalance (docs/operate/scaling.md#zones).
  zones: {}
  # Kubernetes refuses to change these later. To enlarge a volume, edit its claim.
  volume:
    size: 20Gi
    storageClassName: null
  # `config.storage.prefault_bytes` defaults to half of the memory request.
  resources:
    requests:
      cpu: "1"
      memory: 2Gi
    limits:
      memory: 2Gi
  # Two nodes on one host would fail together. If false, separate hosts are only preferred.
  requireSeparateHosts: true
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}

# The gateways run in the pods NAME-gateway-1 and so on. Their default ids start at 1001, and they prefault no memory.
# They are members of the cluster, so an autoscaler cannot add or remove them.
gateways:
  count: 0
  ids: {}
  zones: {}
  volume:
    size: 1Gi
    storageClassName: null
  resources:
    requests:
      cpu: "1"
      memory: 2Gi
    limits:
      memory: 2Gi
  requireSeparateHosts: false
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}

# The Service NAME, for clients. It serves HTTPS on port 443, or HTTP on port 80 if `config.tls.http` is false.
service:
  # `storage` or `gateways`. In a running cluster, switch only after the gateways have been added and are ready.
  target: storage
  # NodePort and LoadBalancer get `externalTrafficPolicy: Local`, which preserves client addresses.
  type: ClusterIP
  # The `appProtocol` of the clients' port, in every Service. GKE's Gateway needs HTTPS here to reach the pods with TLS.
  appProtocol: ""
  annotations: {}

# A Gateway API route to that Service. It requires `config.limits.trusted_proxies`, and raises the default of
# `config.limits.idle_timeout` to 130 s, which must exceed the controller's (docs/operate/edge.md#idle-connections).
httpRoute:
  enabled: false
  # Your Gateway, such as [{name: public, namespace: edge, sectionName: https}]. It must allow this namespace's routes.
  parentRefs: []
  hostnames: []
  # 0s turns off the controller's limit, which would cut streams. Use "" if the controller supports no timeouts.
  requestTimeout: 0s
  # Replaces the `validation` of the BackendTLSPolicy, which verifies the nodes with the ConfigMap NAME-ca. Required with
  # `config.tls.http_certificate`, such as {hostname: shop.example.net, wellKnownCACertificates: System}.
  tlsValidation: {}
  # Enable it with Envoy Gateway, which otherwise refuses every hold once 1,024 streams are open.
  envoyTrafficPolicy:
    enabled: false
    # Merged into the spec of the BackendTrafficPolicy. It replaces a policy of the whole Gateway, unless you add
    # {mergeType: StrategicMerge}.
    spec: {}
  annotations: {}

# An Ingress for that Service, with the same requirement and idle timeout.
ingress:
  enabled: false
  className: ""
  host: ""
  # The Secret with the host's certificate.
  tlsSecret: ""
  # The chart tells ingress-nginx to use HTTPS. Configure another controller to use HTTPS and trust ca.crt, or set
  # `config.tls.http` to false, which leaves only the traffic between nodes encrypted.
  annotations: {}

# Only the nodes can reach the peer port. Each list is the `from` of a NetworkPolicy rule.
networkPolicy:
  enabled: true
  # Empty allows all sources. Restrict it if `trusted_proxies` covers other pods, which could forge client addresses.
  clientsFrom: []
  # The default is every pod of this namespace.
  adminFrom:
    - podSelector: {}

# Scrapes every node's admin listener as the job NAME/NAMESPACE. It needs the Prometheus operator.
serviceMonitor:
  enabled: false
  # The labels that your Prometheus selects, such as {release: kube-prometheus-stack}.
  labels: {}
  # The network policy opens the admin port to this namespace.
  prometheusNamespace: monitoring
  interval: 15s
  # Replaces the default, which verifies the nodes with ca.crt. Required with `config.tls.http_certificate`.
  tlsConfig: {}

# The alerts of deploy/prometheus/alerts.yml, which cover all clusters that a Prometheus scrapes.
prometheusRule:
  enabled: false
  labels: {}

# deploy/grafana/flashsale.json in a ConfigMap, for Grafana's sidecar.
dashboard:
  enabled: false
  labels:
    grafana_dashboard: "1"
  annotations: {}
