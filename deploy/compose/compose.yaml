# Three nodes on one Docker host. Run ./create-secrets first; see deploy/README.md.
name: flashsale

x-node: &node
  image: flashsale
  # The image is built here. One of the same name in a registry is not this project's.
  pull_policy: never
  restart: unless-stopped
  # Covers the leadership transfer and up to 10 s for in-flight requests.
  stop_grace_period: 90s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Each client connection uses a file descriptor.
  ulimits:
    nofile: 65536
  # A node reads this limit, and refuses new holds before it runs out of memory.
  mem_limit: ${FLASHSALE_NODE_MEMORY:-2g}
  configs:
    - source: cluster
      target: /etc/flashsale/cluster.toml
  # Healthy when this node sees a leader and a quorum for every shard.
  healthcheck:
    test:
      - CMD-SHELL
      - >-
        FLASHSALE_TOKEN=$$(cat /run/secrets/viewer.token)
        flashsale cluster status --check --url https://127.0.0.1:7080 --ca /run/secrets/ca.crt
    interval: 5s
    timeout: 10s
    retries: 3
    # Allows time to replay a long log.
    start_period: 10m

# Each node gets only its own key. The admin listeners serve metrics without a token, so they stay on loopback.
# /tmp is a volume, because a tmpfs would count exports and `backup verify` against the memory limit.
services:
  node-1:
    <<: *node
    build:
      context: ../..
      dockerfile: deploy/Dockerfile
    command: [serve, --config, /etc/flashsale/cluster.toml, --node, "1"]
    ports: ["${FLASHSALE_PUBLISH:-127.0.0.1}:8080:8080", "127.0.0.1:7080:7080"]
    volumes: ["data-1:/var/lib/flashsale", /tmp]
    secrets: [admin.token, service.token, viewer.token, ca.crt, node-1.crt, node-1.key]

  node-2:
    <<: *node
    command: [serve, --config, /etc/flashsale/cluster.toml, --node, "2"]
    ports: ["${FLASHSALE_PUBLISH:-127.0.0.1}:8081:8080", "127.0.0.1:7081:7080"]
    volumes: ["data-2:/var/lib/flashsale", /tmp]
    secrets: [admin.token, service.token, viewer.token, ca.crt, node-2.crt, node-2.key]

  node-3:
    <<: *node
    command: [serve, --config, /etc/flashsale/cluster.toml, --node, "3"]
    ports: ["${FLASHSALE_PUBLISH:-127.0.0.1}:8082:8080", "127.0.0.1:7082:7080"]
    volumes: ["data-3:/var/lib/flashsale", /tmp]
    secrets: [admin.token, service.token, viewer.token, ca.crt, node-3.crt, node-3.key]

volumes:
  data-1:
  data-2:
  data-3:

configs:
  cluster: { file: cluster.toml }

secrets:
  admin.token: { file: secrets/admin.token }
  service.token: { file: secrets/service.token }
  viewer.token: { file: secrets/viewer.token }
  ca.crt: { file: secrets/ca.crt }
  node-1.crt: { file: secrets/node-1.crt }
  node-1.key: { file: secrets/node-1.key }
  node-2.crt: { file: secrets/node-2.crt }
  node-2.key: { file: secrets/node-2.key }
  node-3.crt: { file: secrets/node-3.crt }
  node-3.key: { file: secrets/node-3.key }
