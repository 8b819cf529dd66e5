# promtool test rules configs/monitoring/alerts.test.yml
#
# The cases list all firing alerts, so they also fail if one fault raises an additional alert. Samples are one minute
# apart. The instance a:8001 is the data port of node a, and a:8000 is its control port. *active adds an active
# controller, without which KVNoActiveController would fire in every case.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: an election is ignored, and an outage raises one alert although requests fail
    interval: 1m
    input_series:
      - &active {series: 'kv_controller_active{job="kv", instance="c:8000"}', values: 1x1600}
      - {series: 'kv_partitions{job="kv", instance="c:8000", state="leaderless"}', values: 0 4 0 0 4x30}
      - {series: 'kv_partitions{job="other", instance="c:8000", state="leaderless"}', values: 4x30}
      - {series: 'kv_partitions_unavailable{job="kv", instance="c:8000", operation="write"}', values: 0 4 0 0 4x30}
      - {series: 'kv_http_requests_total{job="kv", instance="a:8001", route="kv", status="5xx"}', values: 0+60x30}
    promql_expr_test:
      - expr: &firing sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - {expr: *firing, eval_time: 3m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="KVPartitionsUnavailable", job="kv", severity="critical"}', value: 1}

  - name: writes fail although every partition has a leader
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_partitions{job="kv", instance="c:8000", state="leaderless"}', values: 0x30}
      - {series: 'kv_partitions_unavailable{job="kv", instance="c:8000", operation="write"}', values: 0 6 0 0 6x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="KVWritesUnavailable", job="kv", severity="critical"}', value: 1}

  - name: a split raises an alert until it is dismissed
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_cluster_split{job="kv", instance="c:8000"}', values: 0 1x5 0x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="KVClusterSplit", job="kv", severity="critical"}', value: 1}
      - {expr: *firing, eval_time: 8m, exp_samples: []}

  - name: a restart raises nothing, but two nodes in one zone do
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_partitions{job="kv", instance="c:8000", state="under_replicated"}', values: 0 64x3 0x90}
      - {series: 'kv_tolerated_failures{job="kv", instance="c:8000", domain="node"}', values: 1 0x3 1x90}
      - {series: 'kv_tolerated_failures{job="kv", instance="c:8000", domain="zone"}', values: 1 0x3 1x40 0x50}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - {expr: *firing, eval_time: 70m, exp_samples: []}
      - expr: *firing
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="KVZoneHoldsQuorum", job="kv", severity="warning"}', value: 1}

  - name: an embedded controller moves to another node, and then loses its majority
    interval: 1m
    input_series:
      - {series: 'up{job="kv", instance="a:8000"}', values: 1x20}
      - {series: 'up{job="kv", instance="b:8000"}', values: 1x20}
      - {series: 'kv_controller_active{job="kv", instance="a:8000"}', values: 1x4 0x15}
      - {series: 'kv_controller_active{job="kv", instance="b:8000"}', values: 0x5 1x4 0x9}
      - {series: 'kv_controller_active{job="other", instance="z:8000"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - expr: *firing
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="KVNoActiveController", job="kv", severity="critical"}', value: 1}

  - name: a separate controller is down
    interval: 1m
    input_series:
      - {series: 'up{job="kv", instance="c:8000"}', values: 1x4 0x20}
      - {series: 'kv_controller_active{job="kv", instance="c:8000"}', values: 1x4 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="KVNoActiveController", job="kv", severity="critical"}', value: 1}

  - name: all targets disappear
    interval: 1m
    input_series:
      - {series: 'up{job="kv", instance="c:8000"}', values: 1x4 stale}
      - {series: 'kv_controller_active{job="kv", instance="c:8000"}', values: 1x4 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="KVNoActiveController", job="kv", severity="critical"}', value: 1}

  - name: re-replication gets half an hour
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_partitions{job="kv", instance="c:8000", state="under_replicated"}', values: 8x40}
      - {series: 'kv_partitions{job="kv", instance="c:8000", state="moving"}', values: 8x40}
    promql_expr_test:
      - {expr: *firing, eval_time: 29m, exp_samples: []}
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="KVUnderReplicated", job="kv", severity="warning"}', value: 1}

  - name: a node with two ports restarts, and later stays down
    interval: 1m
    input_series:
      - *active
      - {series: 'up{job="kv", instance="a:8001"}', values: 1 0 0 1 1 0x30}
      - {series: 'up{job="kv", instance="a:8000"}', values: 1 0 0 1 1 0x30}
      - {series: 'kv_node_info{job="kv", instance="a:8001", node="a"}', values: 1 stale _ 1 1 stale}
      - {series: 'up{job="kv", instance="b:8001"}', values: 1x35}
      - {series: 'kv_node_info{job="kv", instance="b:8001", node="b"}', values: 1x35}
      - {series: 'kv_nodes{job="kv", instance="c:8000"}', values: 3x60}
      - {series: 'kv_nodes_up{job="kv", instance="c:8000"}', values: 3 2 2 3 3 2x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="KVNodeDown", job="kv", severity="warning", node="a"}', value: 1}
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="KVNodeDown", job="kv", severity="warning", node="a"}', value: 1}

  - name: a deleted pod has no target
    interval: 1m
    input_series:
      - *active
      - {series: 'up{job="kv", instance="a:8001"}', values: 1x4 stale}
      - {series: 'kv_node_info{job="kv", instance="a:8001", node="a"}', values: 1x4 stale}
      - {series: 'kv_nodes{job="kv", instance="c:8000"}', values: 3x60}
      - {series: 'kv_nodes_up{job="kv", instance="c:8000"}', values: 3x4 2x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="KVNodeMissing", job="kv", severity="warning"}', value: 1}

  - name: a node that is down does not hide a deleted pod
    interval: 1m
    input_series:
      - *active
      - {series: 'up{job="kv", instance="a:8001"}', values: 1 0x30}
      - {series: 'kv_node_info{job="kv", instance="a:8001", node="a"}', values: 1 stale}
      - {series: 'kv_nodes{job="kv", instance="c:8000"}', values: 5x31}
      - {series: 'kv_nodes_up{job="kv", instance="c:8000"}', values: 5 3x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="KVNodeDown", job="kv", severity="warning", node="a"}', value: 1}
          - {labels: '{alertname="KVNodeMissing", job="kv", severity="warning"}', value: 1}

  - name: a replaced pod and a removed node raise nothing
    interval: 1m
    input_series:
      - *active
      - {series: 'up{job="kv", instance="old:8001"}', values: 1 0 stale}
      - {series: 'kv_node_info{job="kv", instance="old:8001", node="a"}', values: 1 stale}
      - {series: 'up{job="kv", instance="a:8001"}', values: _x3 1x30}
      - {series: 'kv_node_info{job="kv", instance="a:8001", node="a"}', values: _x3 1x30}
      - {series: 'up{job="kv", instance="d:8001"}', values: 1x4 stale}
      - {series: 'kv_node_info{job="kv", instance="d:8001", node="d"}', values: 1x4 stale}
      - {series: 'kv_nodes{job="kv", instance="c:8000"}', values: 4x4 3x30}
      - {series: 'kv_nodes_up{job="kv", instance="c:8000"}', values: 4 3 3 4 4 3x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 8m, exp_samples: []}
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: a node is up but cannot be scraped
    interval: 1m
    input_series:
      - *active
      - {series: 'up{job="kv", instance="a:8001"}', values: 1 0x30}
      - {series: 'kv_node_info{job="kv", instance="a:8001", node="a"}', values: 1 stale}
      - {series: 'kv_nodes{job="kv", instance="c:8000"}', values: 3x60}
      - {series: 'kv_nodes_up{job="kv", instance="c:8000"}', values: 3x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="KVScrapeFailing", job="kv", severity="warning", instance="a:8001"}', value: 1}

  - name: the node and the controller report the same condition
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_node_info{job="kv", instance="a:8001", node="a"}', values: 1x60}
      - {series: 'kv_ready{job="kv", instance="a:8001"}', values: 1x4 0x20}
      - {series: 'kv_node_condition{job="kv", instance="a:8001", node="a", code="disk_stalled"}', values: 0x4 1x20}
      - {series: 'kv_node_condition{job="kv", instance="c:8000", node="a", code="disk_stalled"}', values: _x5 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="KVNodeCondition", job="kv", severity="warning", node="a", code="disk_stalled"}', value: 1}

  - name: a node stays unready while its pod is replaced
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_node_info{job="kv", instance="old:8001", node="a"}', values: 1x2 stale}
      - {series: 'kv_ready{job="kv", instance="old:8001"}', values: 0x2 stale}
      - {series: 'kv_node_info{job="kv", instance="a:8001", node="a"}', values: _x3 1x9}
      - {series: 'kv_ready{job="kv", instance="a:8001"}', values: _x3 0x9}
      - {series: 'kv_node_info{job="kv", instance="b:8001", node="b"}', values: 1x60}
      - {series: 'kv_ready{job="kv", instance="b:8001"}', values: 1x12}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="KVNodeNotReady", job="kv", severity="warning", node="a"}', value: 1}

  - name: a volume of 8 GiB fills up
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_node_info{job="kv", instance="a:8001", node="a"}', values: 1x20}
      - {series: 'kv_disk_free_bytes{job="kv", instance="a:8001"}', values: 2e9x6 1.2e9x6 2e8x2 0x3}
      - {series: 'kv_backend_bytes{job="kv", instance="a:8001"}', values: 6.5e9x6 7.3e9x6 8.3e9x2 8.5e9x3}
      - {series: 'kv_storage_reusable_bytes{job="kv", instance="a:8001"}', values: 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m, exp_samples: []}
      - {expr: *firing, eval_time: 11m, exp_samples: []}
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="KVDiskSpaceLow", job="kv", severity="warning", node="a"}', value: 1}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="KVDiskFull", job="kv", severity="critical", node="a"}', value: 1}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="KVDiskFull", job="kv", severity="critical", node="a"}', value: 1}
    alert_rule_test:
      - alertname: KVDiskSpaceLow
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: kv, node: a, severity: warning}
            exp_annotations:
              summary: a has 1.118GiB of disk space left
              description: >-
                Less than 15% or 1 GiB is free. Enlarge the disk, add nodes or delete keys. Raise the threshold if it is
                less than a week of growth.

  - name: a disk of 2 TB fills up with data, and another with other files
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_node_info{job="kv", instance="a:8001", node="a"}', values: 1x20}
      - {series: 'kv_disk_free_bytes{job="kv", instance="a:8001"}', values: 4e11x6 2e11x13}
      - {series: 'kv_backend_bytes{job="kv", instance="a:8001"}', values: 1.6e12x6 1.8e12x13}
      - {series: 'kv_storage_reusable_bytes{job="kv", instance="a:8001"}', values: 0x20}
      - {series: 'kv_node_info{job="kv", instance="b:8001", node="b"}', values: 1x20}
      - {series: 'kv_disk_free_bytes{job="kv", instance="b:8001"}', values: 5e9x6 9e8x13}
      - {series: 'kv_backend_bytes{job="kv", instance="b:8001"}', values: 1e6x20}
      - {series: 'kv_storage_reusable_bytes{job="kv", instance="b:8001"}', values: 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m, exp_samples: []}
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="KVDiskSpaceLow", job="kv", severity="warning", node="a"}', value: 1}
          - {labels: '{alertname="KVDiskSpaceLow", job="kv", severity="warning", node="b"}', value: 1}

  - name: reusable pages count as free space, and a backend without files is never full
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_node_info{job="kv", instance="a:8001", node="a"}', values: 1x20}
      - {series: 'kv_disk_free_bytes{job="kv", instance="a:8001"}', values: 2e8x20}
      - {series: 'kv_backend_bytes{job="kv", instance="a:8001"}', values: 8e9x20}
      - {series: 'kv_storage_reusable_bytes{job="kv", instance="a:8001"}', values: 4e9x20}
      - {series: 'kv_node_info{job="kv", instance="b:8001", node="b"}', values: 1x20}
      - {series: 'kv_disk_free_bytes{job="kv", instance="b:8001"}', values: 0x20}
      - {series: 'kv_backend_bytes{job="kv", instance="b:8001"}', values: 0x20}
      - {series: 'kv_storage_reusable_bytes{job="kv", instance="b:8001"}', values: 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: repaired corruption is reported for a day, even after the pod is gone
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_node_info{job="kv", instance="a:8001", node="a"}', values: 1x9 stale}
      - {series: 'kv_quarantines_total{job="kv", instance="a:8001"}', values: 0x4 1x4 stale}
      - {series: 'kv_node_info{job="kv", instance="b:8001", node="b"}', values: 1x1600}
      - {series: 'kv_damaged_records_total{job="kv", instance="b:8001"}', values: 0x4 3x1595}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="KVCorruption", job="kv", severity="warning", node="a"}', value: 1}
          - {labels: '{alertname="KVCorruption", job="kv", severity="warning", node="b"}', value: 1}
      - expr: *firing
        eval_time: 23h
        exp_samples:
          - {labels: '{alertname="KVCorruption", job="kv", severity="warning", node="a"}', value: 1}
          - {labels: '{alertname="KVCorruption", job="kv", severity="warning", node="b"}', value: 1}
      - {expr: *firing, eval_time: 25h, exp_samples: []}

  - name: a replica is quarantined before the first scrape
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_node_info{job="kv", instance="a:8001", node="a"}', values: 1x60}
      - {series: 'kv_ready{job="kv", instance="a:8001"}', values: 0x20}
      - {series: 'kv_quarantines_total{job="kv", instance="a:8001"}', values: 1x20}
      - {series: 'kv_quarantined_partitions{job="kv", instance="a:8001"}', values: 1x20}
      - {series: 'kv_node_condition{job="kv", instance="a:8001", node="a", code="replica_quarantined"}', values: 1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="KVCorruption", job="kv", severity="warning", node="a"}', value: 1}

  - name: requests fail, not counting probes, client errors and forwarded requests
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_http_requests_total{job="kv", instance="a:8001", route="kv", status="2xx"}', values: 0+900x40}
      - {series: 'kv_http_requests_total{job="kv", instance="a:8001", route="kv", status="4xx"}', values: 0+100x40}
      - {series: 'kv_http_requests_total{job="kv", instance="a:8001", route="kv", status="5xx"}', values: 0+10x20 300+100x19}
      - {series: 'kv_http_requests_total{job="kv", instance="c:8000", route="forwarded", status="5xx"}', values: 0+500x40}
      - {series: 'kv_http_requests_total{job="kv", instance="a:8001", route="status", status="5xx"}', values: 0+500x40}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="KVRequestsFailing", job="kv", severity="warning"}', value: 1}

  - name: two Redis listeners return UNCERTAIN
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_redis_uncertain_total{job="kv", instance="a:8001"}', values: 7x4 9x15}
      - {series: 'kv_redis_uncertain_total{job="kv", instance="b:8001"}', values: 0x4 1x15}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="KVRedisUncertain", job="kv", severity="warning"}', value: 1}
      - {expr: *firing, eval_time: 15m, exp_samples: []}

  - name: both ports of a node report its token file
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_token_file_unreadable{job="kv", instance="a:8001"}', values: 0x4 1x5}
      - {series: 'kv_token_file_unreadable{job="kv", instance="a:8000"}', values: 0x4 1x5}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="KVTokenFileUnreadable", job="kv", severity="warning"}', value: 1}

  - name: two certificates expire in 30 days and 10 minutes
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_certificate_end_timestamp_seconds{job="kv", instance="a:8001"}', values: 2592600x30}
      - {series: 'kv_ca_end_timestamp_seconds{job="kv", instance="a:8001"}', values: 3e8x30}
      - {series: 'kv_certificate_end_timestamp_seconds{job="kv", instance="b:8001"}', values: 2592600x30}
      - {series: 'kv_ca_end_timestamp_seconds{job="kv", instance="b:8001"}', values: 3e8x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="KVCertificateExpiring", job="kv", severity="warning"}', value: 1}

  - name: the CA expires in 90 days and 10 minutes
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_certificate_end_timestamp_seconds{job="kv", instance="a:8001"}', values: 7776600x30}
      - {series: 'kv_ca_end_timestamp_seconds{job="kv", instance="a:8001"}', values: 7776600x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="KVCAExpiring", job="kv", severity="warning"}', value: 1}

  - name: a CA that expires tomorrow does not raise the certificate's alert
    interval: 1m
    input_series:
      - *active
      - {series: 'kv_certificate_end_timestamp_seconds{job="kv", instance="a:8001"}', values: 86400x30}
      - {series: 'kv_ca_end_timestamp_seconds{job="kv", instance="a:8001"}', values: 86400x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="KVCAExpiring", job="kv", severity="warning"}', value: 1}
