import CFaults
import KVProtocols
import KVStorage
import KVSystem
import Synchronization

/// Wraps a node's backend, and detects when the backend as a whole is corrupt. Only a corruption error from a scan, a
/// batch or the statistics counts. A single corrupt record never causes such an error: it makes only point reads fail,
/// and is repaired from another replica.
final class MonitoredBackend: WrappingBackend {
    /// After this many crashes during writes, the backend becomes read-only. Each restart replays the journal, so the
    /// same write would otherwise crash the node forever.
    static let maximumCrashes = 3

    private let backend: any StorageBackend
    private let crashCountPath: String
    private let rejectsWrites: Bool
    private let firstCorruptionReason: Mutex<String?>
    private let quarantineHistory = Mutex(QuarantineHistory())

    /// Wraps `backend`.
    /// - Parameter corruptionReason: the corruption that an earlier process found, if any.
    init(_ backend: any StorageBackend, marker: CorruptionMarker, corruptionReason: String?) throws(StorageError) {
        let crashes = try marker.crashCount()
        self.backend = backend
        crashCountPath = marker.crashCountPath
        rejectsWrites = crashes >= Self.maximumCrashes
        firstCorruptionReason = Mutex(corruptionReason)
    }

    /// Why the backend is considered corrupt; `nil` if it is not.
    var corruptionReason: String? { firstCorruptionReason.locked { $0 } }

    /// Marks the backend as corrupt if the heartbeats' reports show that one partition keeps being quarantined.
    func recordQuarantines(_ report: CorruptionReport) {
        guard let partition = quarantineHistory.locked({ $0.recurringPartition(in: report) }) else { return }
        firstCorruptionReason.locked {
            $0 = $0 ?? "partition \(partition) was quarantined \(QuarantineHistory.recurrenceThreshold) times"
        }
    }

    private func detectingCorruption<Value>(_ body: () throws(StorageError) -> Value) throws(StorageError) -> Value {
        do throws(StorageError) {
            return try body()
        } catch {
            if error.code == .damaged { firstCorruptionReason.locked { $0 = $0 ?? error.description } }
            throw error
        }
    }

    func apply(_ batch: [StorageOperation]) throws(StorageError) {
        try detectingCorruption { () throws(StorageError) in
            guard !rejectsWrites else {
                throw StorageError(
                    .damaged,
                    "writes are rejected because the backend crashed \(Self.maximumCrashes) times while writing; restore "
                        + "a backup, or delete this file and restart the node to try again", path: crashCountPath)
            }
            let outcome: Result<Void, StorageError> = crashCountPath.withCString { path in
                kv_faults_count_crash_in(path)
                defer { kv_faults_count_crash_in(nil) }
                return Result { () throws(StorageError) in try backend.apply(batch) }
            }
            try outcome.get()
        }
    }

    func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        try detectingCorruption { () throws(StorageError) in
            let page = try backend.scan(request)
            // The caller resumes after the last key, so keys that are out of order would make it scan forever.
            if !page.isLast, let after = request.after, let last = page.entries.last, last.key <= after {
                throw StorageError(
                    .damaged, "the backend lists the keys of partition \(request.partition) out of order")
            }
            return page
        }
    }

    func statistics() throws(StorageError) -> BackendStatistics {
        try detectingCorruption { () throws(StorageError) in try backend.statistics() }
    }

    var wrapped: any StorageBackend { backend }

    var capabilities: BackendCapabilities { backend.capabilities }

    func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? { try backend.read(partition, key) }

    func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> KVProtocols.Version? {
        try backend.version(partition, key)
    }

    func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try backend.metadata(scope, name)
    }

    func close() throws(StorageError) { try backend.close() }

    func destroy() throws(StorageError) { try backend.destroy() }
}
