internal import HTTPTypes
internal import HummingbirdCore
internal import KVDocuments
internal import KVHTTP
internal import KVNode
internal import KVProtocols
internal import KVService
internal import NIOCore

/// The endpoints that report this node's status: `/readyz`, `/health` and `/metrics`.
struct StatusEndpoints {
    let service: KeyService
    let controllerURL: String?
    let loss: @Sendable () -> LossDocument?

    func ready(_ request: RequestContext) async throws -> Response {
        let status = await service.status()
        guard status.isReady else {
            var problem = Problem.serviceUnavailable(
                "not_ready", "\(status.name): " + status.reasons.joined(separator: "; "))
            problem.reasons = (status.reasons, status.reasonCodes)
            throw problem
        }
        var document = StatusDocument(status: "ready")
        document.conditions = Self.conditions(of: status)
        return try JSON.response(document)
    }

    /// `GET /health` describes the node's state. The status code is 503 if the node cannot serve requests.
    func health(_ request: RequestContext) async throws -> Response {
        let status = await service.status()
        var document = NodeHealthDocument(
            isReady: status.isReady, reasons: status.reasons, node: status.name, id: status.id?.rawValue,
            cluster: status.clusterName, mapEpoch: status.mapEpoch, backend: status.backend,
            partitions: .init(
                replicas: status.replicas, leading: status.leading, leaderless: status.leaderless),
            peers: .init(connected: status.connectedPeers, total: status.peers), keys: status.keys,
            bytesOnDisk: status.bytesOnDisk, bytesFree: status.bytesFree)
        document.conditions = Self.conditions(of: status)
        document.reasonCodes = status.reasonCodes
        document.controller = controllerURL
        document.lost = loss()
        document.backendName = status.backendName ?? status.backend
        document.clusterID = status.clusterID.map { String($0) }
        return try JSON.response(document, status: status.isReady ? .ok : .serviceUnavailable)
    }

    private static func conditions(of status: NodeStatus) -> [HealthFinding]? {
        status.conditions.isEmpty ? nil : status.conditions.map { $0.about(status.name) }
    }

    func metrics(_ request: RequestContext) async throws -> Response {
        let status = await service.status()
        var text = PrometheusText()
        text.family("kv_node_info", "The node, its backend and its version.", "gauge")
        let name = PrometheusText.escaped(status.name)
        let backend = PrometheusText.escaped(status.backend)
        let backendName = PrometheusText.escaped(status.backendName ?? status.backend)
        text.sample(
            "kv_node_info",
            "node=\"\(name)\",backend=\"\(backend)\",version=\"\(KVVersion.current)\",backend_name=\"\(backendName)\"",
            1)
        text.gauge("kv_ready", "1 when the node is ready to serve requests.", status.isReady ? 1 : 0)
        text.gauge("kv_problems", "Problems that the node reports in /health.", status.reasons.count)
        text.family("kv_node_condition", "1 while the node has this condition.", "gauge")
        for code in ReasonCode.exportedAsMetrics {
            let isActive = status.conditions.contains { $0.code == code }
            text.sample("kv_node_condition", "node=\"\(name)\",code=\"\(code.rawValue)\"", isActive ? 1 : 0)
        }
        text.gauge(
            "kv_disk_stall_seconds", "Duration of the longest disk stall in progress.",
            Double(status.stallMilliseconds) / 1_000)
        text.gauge("kv_map_epoch", "Epoch of the node's current cluster map.", status.mapEpoch)
        text.gauge("kv_replicas", "Partitions that have a replica on this node.", status.replicas)
        text.gauge("kv_leading", "Partitions whose leader is this node.", status.leading)
        text.gauge("kv_leaderless", "Partitions without a known leader.", status.leaderless)
        text.gauge("kv_peers", "Peers in the cluster map.", status.peers)
        text.gauge("kv_peers_connected", "Peers with a working connection.", status.connectedPeers)
        text.gauge("kv_keys", "Records in the backend, tombstones included.", status.keys)
        text.gauge("kv_backend_bytes", "Bytes that the backend uses on disk.", status.bytesOnDisk)
        text.gauge(
            "kv_storage_reusable_bytes", "The part of kv_backend_bytes that the backend reports as free for reuse.",
            status.bytesReusable)
        text.gauge(
            "kv_storage_live_bytes", "The part of kv_backend_bytes that is not reusable.",
            status.bytesOnDisk - min(status.bytesReusable, status.bytesOnDisk))
        text.gauge("kv_disk_free_bytes", "Free bytes on the disk of the data directory.", status.bytesFree)
        text.gauge("kv_overlay_bytes", "Bytes of buffered writes not yet flushed to the backend.", status.overlayBytes)
        text.gauge(
            "kv_journal_durable_position", "Highest durable position in the journal (write-ahead log).",
            status.journalDurable)
        for gauge in status.gauges { text.gauge("kv_\(gauge.name)", gauge.help, gauge.value) }
        for counter in status.counters { text.counter("kv_\(counter.name)_total", counter.help, counter.value) }
        for histogram in status.histograms {
            let name = "kv_\(histogram.name)_duration_seconds"
            text.family(name, histogram.help, "histogram")
            text.histogram(name, "", histogram.durations)
        }
        for metric in status.backendMetrics { text.gauge("kv_backend_\(metric.name)", metric.help, metric.value) }
        request.metrics.write(to: &text)
        return text.response
    }
}
