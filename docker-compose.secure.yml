# The cluster of docker-compose.yml with TLS and token authentication:
#
#   docker compose -f docker-compose.secure.yml up -d --build
#   docker compose -f docker-compose.secure.yml exec controller cat /security/admin.token
#
# Then open https://127.0.0.1:8000 and sign in with the token. The browser warns that it does not trust the cluster CA.
# Other clients need the CA certificate, /security/ca.crt.
#
# All containers share /security. On several machines, give each machine only its own files and keep ca.key off all of
# them; see docs/security.md.
name: kvstore-secure

x-process: &process
  image: kvstore:local
  restart: unless-stopped
  # Allows a node to flush its buffered writes before it exits.
  stop_grace_period: 30s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *process
  pull_policy: never
  depends_on: [controller]

services:
  # Creates missing certificates and the first token, renews certificates that expire soon, and exits.
  security:
    <<: *process
    # The other services use the same image, so that it is built once.
    build:
      context: .
      dockerfile: docker/Dockerfile
      args: { KV_COMMIT: "${KV_COMMIT:-}" }
    restart: "no"
    command: [security, init, --config, /etc/kv/cluster.json]
    healthcheck: { disable: true }
    volumes: ["${KV_CONFIG:-./configs/docker-secure.json}:/etc/kv/cluster.json:ro", "security:/security"]

  controller:
    <<: *process
    pull_policy: never
    depends_on: { security: { condition: service_completed_successfully } }
    command: [controller, --config, /etc/kv/cluster.json]
    environment: { HEALTH_URL: "https://127.0.0.1:8000", KV_CA: /security/ca.crt }
    ports: ["127.0.0.1:8000:8000"]
    volumes:
      - "${KV_CONFIG:-./configs/docker-secure.json}:/etc/kv/cluster.json:ro"
      - "security:/security"
      - "controller_data:/data"

  worker1:
    <<: *node
    command: [node, --config, /etc/kv/cluster.json, --name, worker1]
    environment: { HEALTH_URL: "https://127.0.0.1:8001", KV_CA: /security/ca.crt }
    ports: ["127.0.0.1:8001:8001"]
    volumes:
      - "${KV_CONFIG:-./configs/docker-secure.json}:/etc/kv/cluster.json:ro"
      - "security:/security"
      - "worker1_data:/data"

  worker2:
    <<: *node
    command: [node, --config, /etc/kv/cluster.json, --name, worker2]
    environment: { HEALTH_URL: "https://127.0.0.1:8002", KV_CA: /security/ca.crt }
    ports: ["127.0.0.1:8002:8002"]
    volumes:
      - "${KV_CONFIG:-./configs/docker-secure.json}:/etc/kv/cluster.json:ro"
      - "security:/security"
      - "worker2_data:/data"

  worker3:
    <<: *node
    command: [node, --config, /etc/kv/cluster.json, --name, worker3]
    environment: { HEALTH_URL: "https://127.0.0.1:8003", KV_CA: /security/ca.crt }
    ports: ["127.0.0.1:8003:8003"]
    volumes:
      - "${KV_CONFIG:-./configs/docker-secure.json}:/etc/kv/cluster.json:ro"
      - "security:/security"
      - "worker3_data:/data"

  worker4:
    <<: *node
    command: [node, --config, /etc/kv/cluster.json, --name, worker4]
    environment: { HEALTH_URL: "https://127.0.0.1:8004", KV_CA: /security/ca.crt }
    ports: ["127.0.0.1:8004:8004"]
    volumes:
      - "${KV_CONFIG:-./configs/docker-secure.json}:/etc/kv/cluster.json:ro"
      - "security:/security"
      - "worker4_data:/data"

volumes:
  security:
  controller_data:
  worker1_data:
  worker2_data:
  worker3_data:
  worker4_data:
