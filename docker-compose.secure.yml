# The cluster of docker-compose.yml with TLS and token authentication:
#
#   docker compose -f docker-compose.secure.yml up -d --build
#   docker compose -f docker-compose.secure.yml run --rm --entrypoint cat security /security/admin.token
#
# Then open https://127.0.0.1:8000 and sign in with the token. The browser warns that it does not trust the cluster CA.
# Other clients need the CA certificate, /security/ca.crt.
#
# Only the `security` service has ca.key and the admin token. Each process has a volume with just its own files.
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
  # Creates missing certificates and the first token, renews certificates that expire soon, copies each
  # process's files to its volume, and exits.
  security:
    <<: *process
    # The other services use the same image, so that it is built once.
    build:
      context: .
      dockerfile: docker/Dockerfile
      args: { KV_COMMIT: "${KV_COMMIT:-}" }
    restart: "no"
    entrypoint: [sh, -ec]
    command:
      - |
        kv security init --config /etc/kv/cluster.json
        cd /security
        for name in controller worker1 worker2 worker3 worker4; do
          install -C -m 600 ca.crt tokens.json "$$name.crt" "$$name.key" "/security-of/$$name"
        done
    healthcheck: { disable: true }
    volumes:
      - "${KV_CONFIG:-./configs/docker-secure.json}:/etc/kv/cluster.json:ro"
      - "security:/security"
      - "controller_security:/security-of/controller"
      - "worker1_security:/security-of/worker1"
      - "worker2_security:/security-of/worker2"
      - "worker3_security:/security-of/worker3"
      - "worker4_security:/security-of/worker4"

  controller:
    <<: *process
    pull_policy: never
    depends_on: { security: { condition: service_completed_successfully } }
    command: [controller, --config, /etc/kv/cluster.json]
    environment: { HEALTH_URL: "https://127.0.0.1:8000", KV_CA: /security/ca.crt }
    ports: ["127.0.0.1:8000:8000"]
    volumes:
      - "${KV_CONFIG:-./configs/docker-secure.json}:/etc/kv/cluster.json:ro"
      - "controller_security:/security:ro"
      - "controller_data:/data"

  worker1:
    <<: *node
    command: [node, --config, /etc/kv/cluster.json, --name, worker1]
    environment: { HEALTH_URL: "https://127.0.0.1:8001", KV_CA: /security/ca.crt }
    ports: ["127.0.0.1:8001:8001"]
    volumes:
      - "${KV_CONFIG:-./configs/docker-secure.json}:/etc/kv/cluster.json:ro"
      - "worker1_security:/security:ro"
      - "worker1_data:/data"

  worker2:
    <<: *node
    command: [node, --config, /etc/kv/cluster.json, --name, worker2]
    environment: { HEALTH_URL: "https://127.0.0.1:8002", KV_CA: /security/ca.crt }
    ports: ["127.0.0.1:8002:8002"]
    volumes:
      - "${KV_CONFIG:-./configs/docker-secure.json}:/etc/kv/cluster.json:ro"
      - "worker2_security:/security:ro"
      - "worker2_data:/data"

  worker3:
    <<: *node
    command: [node, --config, /etc/kv/cluster.json, --name, worker3]
    environment: { HEALTH_URL: "https://127.0.0.1:8003", KV_CA: /security/ca.crt }
    ports: ["127.0.0.1:8003:8003"]
    volumes:
      - "${KV_CONFIG:-./configs/docker-secure.json}:/etc/kv/cluster.json:ro"
      - "worker3_security:/security:ro"
      - "worker3_data:/data"

  worker4:
    <<: *node
    command: [node, --config, /etc/kv/cluster.json, --name, worker4]
    environment: { HEALTH_URL: "https://127.0.0.1:8004", KV_CA: /security/ca.crt }
    ports: ["127.0.0.1:8004:8004"]
    volumes:
      - "${KV_CONFIG:-./configs/docker-secure.json}:/etc/kv/cluster.json:ro"
      - "worker4_security:/security:ro"
      - "worker4_data:/data"

volumes:
  security:
  controller_security:
  worker1_security:
  worker2_security:
  worker3_security:
  worker4_security:
  controller_data:
  worker1_data:
  worker2_data:
  worker3_data:
  worker4_data:
