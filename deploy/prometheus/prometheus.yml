# Prometheus configuration for a local `flashsale up --data /tmp/flashsale`:
#
#   prometheus --config.file deploy/prometheus/prometheus.yml --web.listen-address 127.0.0.1:9090
#
# In production, target each node's `admin` listener, which needs no token and stays available under load. Without one,
# target the `http` listener with a `viewer` token. With TLS, add `scheme: https` and `tls_config: { ca_file: ca.crt }`.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - alerts.yml

scrape_configs:
  # One job per cluster. The alerts require its name to start with flashsale.
  - job_name: flashsale
    # Scrape every node directly, not through a load balancer: each reports different data.
    static_configs:
      - targets: [127.0.0.1:8080, 127.0.0.1:8081, 127.0.0.1:8082]
    authorization:
      credentials_file: /tmp/flashsale/admin.token

# To send alerts to Alertmanager:
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: [127.0.0.1:9093]
