# Scrapes the cluster of `make demo` or `make up`: prometheus --config.file=configs/monitoring/prometheus.yml
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: kv
    # With TLS, Prometheus needs the cluster's ca.crt and a token (kv security add prometheus --permissions metrics):
    # scheme: https
    # tls_config: {ca_file: /etc/prometheus/kv-ca.crt}
    # authorization: {credentials_file: /etc/prometheus/kv.token}
    static_configs:
      # Every node's data port, and the separate controller or every node's control port.
      - targets: ["127.0.0.1:8000", "127.0.0.1:8001", "127.0.0.1:8002", "127.0.0.1:8003", "127.0.0.1:8004"]
