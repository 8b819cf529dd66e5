import KVDocuments
import KVProtocols

extension NodeDocument {
    /// The maximum length of a backend's name from a heartbeat, in Unicode scalars.
    private static let maximumBackendNameLength = 64

    /// Copies the description of the backend from the node's latest heartbeat. Set `state` first.
    mutating func describeBackend(from heartbeat: Heartbeat) {
        let name = heartbeat.backendName ?? heartbeat.backend
        backendName = String(String.UnicodeScalarView(name.unicodeScalars.prefix(Self.maximumBackendNameLength)))
        bytesReusable = heartbeat.bytesReusable.map { min($0, heartbeat.bytesOnDisk) }
        (bytesReserved, bytesFree) = (heartbeat.bytesReserved, heartbeat.bytesFree)
        gainsFromMigration = heartbeat.gainsFromMigration
        backendChange = heartbeat.backendChange.map { change in
            var document = BackendChangeDocument(
                id: String(change.id), from: change.from, to: change.to, state: .init(rawValue: change.state.rawValue),
                percent: min(max(change.percent, 0), 100), bytesBefore: change.bytesBefore)
            (document.bytesAfter, document.error) = (change.bytesAfter, change.error)
            return document
        }
        // Omit the latencies of a node that is down, because its last heartbeat does not cover a recent window.
        guard let latency = heartbeat.latency, state != .down, state != .failed else { return }
        func summary(_ summary: LatencyReport.Summary?) -> LatencyDocument.Summary? {
            summary.map { .init(count: $0.count, p50Nanoseconds: $0.p50, p99Nanoseconds: $0.p99) }
        }
        storageLatency = LatencyDocument(
            windowMs: latency.milliseconds, commit: summary(latency.commit), read: summary(latency.read),
            journalSync: summary(latency.journalSync), committedOperations: latency.committedOperations)
    }
}
