# Three nodes with an embedded controller. Any one container may fail.
#
#   docker compose -f docker/compose.ha.yml up -d --build
#
# Each node serves the web console and the admin API: http://127.0.0.1:8000, :8100 and :8200.
# This cluster has no TLS or authentication, so its ports are published only on loopback.
name: kvstore-ha

x-node: &node
  image: kvstore:local
  restart: unless-stopped
  # Allows a node to flush its buffered writes before it exits.
  stop_grace_period: 30s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  worker1:
    <<: *node
    # The other services use the same image, so that it is built once.
    build:
      context: ..
      dockerfile: docker/Dockerfile
      args: { KV_COMMIT: "${KV_COMMIT:-}" }
    command: [node, --config, /etc/kv/cluster.json, --name, worker1]
    environment: { HEALTH_URL: "http://127.0.0.1:8001" }
    ports: ["127.0.0.1:8000:8000", "127.0.0.1:8001:8001"]
    volumes: ["../configs/docker-ha.json:/etc/kv/cluster.json:ro", "worker1_data:/data"]

  worker2:
    <<: *node
    pull_policy: never
    command: [node, --config, /etc/kv/cluster.json, --name, worker2]
    environment: { HEALTH_URL: "http://127.0.0.1:8002" }
    ports: ["127.0.0.1:8100:8000", "127.0.0.1:8002:8002"]
    volumes: ["../configs/docker-ha.json:/etc/kv/cluster.json:ro", "worker2_data:/data"]

  worker3:
    <<: *node
    pull_policy: never
    command: [node, --config, /etc/kv/cluster.json, --name, worker3]
    environment: { HEALTH_URL: "http://127.0.0.1:8003" }
    ports: ["127.0.0.1:8200:8000", "127.0.0.1:8003:8003"]
    volumes: ["../configs/docker-ha.json:/etc/kv/cluster.json:ro", "worker3_data:/data"]

volumes:
  worker1_data:
  worker2_data:
  worker3_data:
