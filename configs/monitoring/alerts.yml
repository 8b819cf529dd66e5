# Alerts for one cluster whose data ports and control ports are all scraped by one job. For another job name, replace
# the matcher job="kv", which every selector has.
#
# Page on the severity "critical". A "warning" needs a response on the same day.
#
# Alerts identify a node by its name from kv_node_info, because its `instance` changes whenever Kubernetes replaces the
# pod. Metrics that a node reports on both of its ports are aggregated, so that they raise one alert.
groups:
  - name: kv
    rules:
      - alert: KVPartitionsUnavailable
        expr: max by (job) (kv_partitions{job="kv", state="leaderless"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions without a leader: {{ $value }}"
          description: >-
            Their keys can be neither read nor written. A normal election takes less than a second. Run `kv status`,
            and follow the steps that it shows.

      # A leader can still serve reads when its partition has no write quorum.
      - alert: KVWritesUnavailable
        expr: |
          max by (job) (kv_partitions_unavailable{job="kv", operation="write"}) > 0
          unless on (job) kv_partitions{job="kv", state="leaderless"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions that reject writes: {{ $value }}"
          description: >-
            Too few of their replicas can store a write. Run `kv status`, and bring back the nodes that are down as it
            shows, or repair their disks or network.

      # Only the active controller reports kv_partitions, so this alert replaces those above when a majority is down.
      - alert: KVNoActiveController
        expr: |
          (group by (job) (up{job="kv"}) or absent(up{job="kv"}))
          unless on (job) kv_controller_active{job="kv"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No controller is active
          description: >-
            Nothing is re-replicated, and unavailable keys raise no alert. Run `kv status`, and follow the steps that it
            shows. If it reports a healthy cluster, check that Prometheus scrapes every control port.

      - alert: KVClusterSplit
        expr: max by (job) (kv_cluster_split{job="kv"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster has split
          description: >-
            Some nodes have continued apart from the others after a recovery, and both sides may have accepted writes.
            Run `kv status`, and choose the side to keep. `kv alarm dismiss` keeps the side that it is sent to.

      - alert: KVUnderReplicated
        expr: max by (job) (kv_partitions{job="kv", state="under_replicated"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Under-replicated partitions: {{ $value }}"
          description: >-
            Another failure may cause an outage. Run `kv status` to see whether the missing replicas are being rebuilt.
            If they are not, bring back or add a node, or free disk space.

      - alert: KVZoneHoldsQuorum
        expr: |
          max by (job) (kv_tolerated_failures{job="kv", domain="zone"}) == 0
          and on (job) kv_tolerated_failures{job="kv", domain="node"} > 0
          unless on (job) kv_partitions{job="kv", state="under_replicated"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The failure of one zone would cause an outage
          description: >-
            Some partitions have too many replicas in one zone or on one machine, which `kv status` names. Move a node
            elsewhere. In Kubernetes, delete one of the pods that share a machine, so that it is scheduled again.

      - alert: KVNodeDown
        expr: |
          group by (job, node) (last_over_time(kv_node_info{job="kv"}[1w]) and on (job, instance) up{job="kv"} == 0)
          unless on (job, node) kv_node_info{job="kv"}
          unless on (job) kv_nodes_up{job="kv"} == kv_nodes{job="kv"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is down"
          description: >-
            The node has been unreachable for longer than a restart takes. Check its machine and its log. `kv status`
            shows how to bring it back or remove it.

      # The target of a deleted pod disappears instead of failing, so only the controller notices. This alert waits
      # longer than KVNodeDown, and fires only if that alert does not account for all the nodes that are down.
      - alert: KVNodeMissing
        expr: |
          max by (job) (kv_nodes{job="kv"} - kv_nodes_up{job="kv"})
          > (
            count by (job) (ALERTS{job="kv", alertname="KVNodeDown", alertstate="firing"})
            or 0 * group by (job) (kv_nodes{job="kv"})
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Nodes that the controller reports as down: {{ $value }}"
          description: >-
            Run `kv status` for their names and the reasons. In Kubernetes, look for a pod that is missing or pending.
            If a node will not return, replace it or run `kv remove`.

      - alert: KVScrapeFailing
        expr: up{job="kv"} == 0 and on (job) kv_nodes_up{job="kv"} == kv_nodes{job="kv"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}
          description: >-
            The controller reports that all nodes are up, but this port is not monitored. Check the error on
            Prometheus's targets page, then the address, the token and the CA. Delete the targets of removed nodes.

      # KVCorruption reports quarantined replicas.
      - alert: KVNodeCondition
        expr: max by (job, node, code) (kv_node_condition{job="kv", code!="replica_quarantined"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has the condition {{ $labels.code }}"
          description: >-
            The node runs, but its disk, backend or network has failed. One more failed node may cause an outage.
            Run `kv status` for details, and repair or drain the node.

      - alert: KVNodeNotReady
        expr: |
          group by (job, node) (kv_node_info{job="kv"} and on (job, instance) kv_ready{job="kv"} == 0)
          unless on (job, node) kv_node_condition{job="kv"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is not ready"
          description: >-
            The node runs, but cannot serve requests. Its /health gives the reasons. Check its peers and the controller
            before you restart it.

      # A node counts the reusable pages of its backend as free space. It reports 0 for all sizes if it has no files or
      # its storage has failed. Keep the 256 MiB in both disk alerts above limits.disk_reserve_bytes.
      - alert: KVDiskFull
        expr: |
          min by (job, node) (
            kv_node_info{job="kv"} * on (job, instance) group_left () (
              kv_disk_free_bytes{job="kv"} + kv_storage_reusable_bytes{job="kv"} < 256 * 2^20
              and kv_disk_free_bytes{job="kv"} + kv_backend_bytes{job="kv"} > 0
            )
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} has only {{ $value | humanize1024 }}B of disk space left"
          description: >-
            Below disk_reserve_bytes (128 MiB by default), the node rejects writes other than deletes. Enlarge the disk
            or delete keys. Do not delete files in the data directory. Writes resume automatically.

      # The percentage is of the space that the backend has or could take. The fixed limit covers a disk that is mostly
      # filled by other files.
      - alert: KVDiskSpaceLow
        expr: |
          min by (job, node) (
            kv_node_info{job="kv"} * on (job, instance) group_left () (
              kv_disk_free_bytes{job="kv"} + kv_storage_reusable_bytes{job="kv"}
              < clamp_min(0.15 * (kv_disk_free_bytes{job="kv"} + kv_backend_bytes{job="kv"}), 2^30)
            )
          ) >= 256 * 2^20
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has {{ $value | humanize1024 }}B of disk space left"
          description: >-
            Less than 15% or 1 GiB is free. Enlarge the disk, add nodes or delete keys. Raise the threshold if it is
            less than a week of growth.

      # A repair can finish between two scrapes, hence the counters. The gauge covers a replica that was quarantined
      # before the node's first scrape.
      - alert: KVCorruption
        expr: |
          group by (job, node) (
            last_over_time(kv_node_info{job="kv"}[1d]) and on (job, instance) (
              increase(kv_quarantines_total{job="kv"}[1d]) > 0
              or increase(kv_damaged_records_total{job="kv"}[1d]) > 0
              or kv_quarantined_partitions{job="kv"} > 0
            )
          )
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} found corrupt data in the last day"
          description: >-
            Corrupt records and replicas are repaired from other replicas; confirm that with `kv status`. Check the
            node's disk and backend, and replace the disk if the corruption recurs.

      # Only data ports have these routes. A control port counts the requests that it passes to them as "forwarded".
      - alert: KVRequestsFailing
        expr: |
          sum by (job) (rate(kv_http_requests_total{job="kv", route=~"kv|keys|batch|txn", status="5xx"}[5m]))
          / sum by (job) (rate(kv_http_requests_total{job="kv", route=~"kv|keys|batch|txn"}[5m])) > 0.05
          unless on (job) kv_partitions{job="kv", state="leaderless"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of HTTP requests fail"
          description: >-
            Run `kv status` to look for full disks and failed links. If the cluster is healthy, it is probably
            overloaded: check the write buffers and the memory rejections on the dashboard.

      - alert: KVRedisUncertain
        expr: sum by (job) (increase(kv_redis_uncertain_total{job="kv"}[5m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Redis clients received UNCERTAIN
          description: >-
            Writes may have been applied without the clients' knowledge. Find the outage in `kv events`, and check the
            applications for lost or repeated work.

      - alert: KVTokenFileUnreadable
        expr: max by (job) (kv_token_file_unreadable{job="kv"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A process cannot reload tokens.json
          description: >-
            Revoked tokens stay valid on that process. Query kv_token_file_unreadable to find it, and repair the file
            or its permissions.

      # The certificate's metric equals the CA's if the CA expires first, and renewing would not help then.
      - alert: KVCertificateExpiring
        expr: |
          min by (job) (kv_certificate_end_timestamp_seconds{job="kv"} < kv_ca_end_timestamp_seconds{job="kv"})
          - time() < 30 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A certificate expires in {{ $value | humanizeDuration }}
          description: >-
            Peers and clients will then reject the process. Run `kv security init`, and copy the renewed files to their
            machines. No restart is needed.

      - alert: KVCAExpiring
        expr: min by (job) (kv_ca_end_timestamp_seconds{job="kv"}) - time() < 90 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The CA expires in {{ $value | humanizeDuration }}
          description: >-
            All its certificates will then be invalid. Replace it with `kv security replace-ca`, and give the new
            ca.crt to every machine and client, including Prometheus.
