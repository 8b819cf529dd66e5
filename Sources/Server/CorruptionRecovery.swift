import KVConfiguration
import KVProtocols
import KVStorage
import Logging

/// Decides when a node with a corrupt backend moves its data aside and rebuilds from its peers. That happens only after
/// the controller has confirmed that the peers' replicas are complete.
struct CorruptionRecovery {
    /// Thrown when the node has stopped and its data can be quarantined.
    struct RebuildRequired: Error {
        let reason: String
    }

    private static let pollInterval = Duration.milliseconds(100)

    /// The handler of a change of backend. Used here only for the node's configuration, and to wait until the other
    /// replicas are complete.
    private let replacement: BackendReplacement
    private let marker: CorruptionMarker
    private let logger: Logger
    let quarantine: DataQuarantine

    init(_ replacement: BackendReplacement) {
        var logger = replacement.logger
        logger[metadataKey: "kv.node"] = "\(replacement.configuration.name)"
        self.replacement = replacement
        self.logger = logger
        marker = CorruptionMarker(dataDirectory: replacement.configuration.backend.path)
        quarantine = DataQuarantine(path: replacement.configuration.backend.path, logger: logger) {
            [setup = replacement.setup] () throws(StorageError) in try setup.storedBackendFiles()
        }
    }

    /// Whether the data can be rebuilt from peers. With a write quorum of 1, the peers may lack writes that only this
    /// node has acknowledged.
    private var canRebuild: Bool {
        replacement.cluster.policy.write > 1
            && (replacement.cluster.nodes.count > 1
                || KnownPeers(dataDirectory: replacement.configuration.backend.path).fileExists)
    }

    /// How long to wait for the other replicas: 30 seconds by default, which lets nodes that were restarted together
    /// catch up.
    private var otherReplicasTimeout: Duration { replacement.cluster.failAfter * 10 }

    private func recordedCorruptionReason() throws(StorageError) -> String? {
        guard canRebuild else { return nil }
        if let reason = try marker.reason() { return reason }
        return try marker.crashCount() > 0 ? "an earlier process crashed during a backend write" : nil
    }

    /// Throws `RebuildRequired` if an earlier process recorded corruption and the other replicas are complete. Call
    /// before opening the backend, because opening may no longer work. Waits only briefly for the other replicas,
    /// because they may be unable to become complete until this node has started.
    /// - Throws: `RebuildRequired`, `StorageError`, `CancellationError`.
    func checkForEarlierCorruption() async throws {
        guard let reason = try recordedCorruptionReason() else { return }
        logCorruption(reason)
        if try await replacement.waitUntilOtherReplicasAreComplete(within: replacement.cluster.failAfter) {
            throw RebuildRequired(reason: reason)
        }
    }

    func monitor(_ backend: any StorageBackend) throws(StorageError) -> MonitoredBackend {
        try MonitoredBackend(backend, marker: marker, corruptionReason: recordedCorruptionReason())
    }

    /// Quarantines data that is too corrupt for the node to start.
    /// - Throws: the corruption error if the peers need the data or it cannot be moved; `CancellationError`.
    func quarantineAtStartup(_ corruption: CorruptDataError) async throws {
        logCorruption(corruption.error.description)
        guard canRebuild, try await replacement.waitUntilOtherReplicasAreComplete(within: otherReplicasTimeout) else {
            throw corruption.error
        }
        do throws(StorageError) {
            try quarantine.moveData(reason: corruption.error.description)
        } catch {
            logger.error("failed to quarantine the corrupt data", metadata: ["error": "\(error)"])
            throw corruption.error
        }
    }

    /// Runs `runNode` until the task is cancelled. If the backend turns out to be corrupt, the node keeps serving as
    /// well as it can until the other replicas are complete, and is then stopped.
    /// - Parameter leave: transfers the node's work to its peers before the node is stopped.
    /// - Throws: `RebuildRequired`, or the errors of `runNode`.
    func supervise(
        _ backend: MonitoredBackend, runNode: @escaping @Sendable () async throws -> Void,
        leave: @escaping @Sendable () async -> Void
    ) async throws {
        let nodeTask = Task { try await runNode() }
        let rebuildTask = Task { () throws -> String? in
            guard let reason = try await waitUntilReadyToRebuild(of: backend) else { return nil }
            await leave()
            nodeTask.cancel()
            return reason
        }
        let outcome = await withTaskCancellationHandler {
            await nodeTask.result
        } onCancel: {
            nodeTask.cancel()
        }
        rebuildTask.cancel()
        // If a rebuild follows, ignore the node's error, because the final flush to a corrupt backend usually fails.
        if case .success(let reason?) = await rebuildTask.result, !Task.isCancelled {
            throw RebuildRequired(reason: reason)
        }
        if canRebuild, let reason = backend.corruptionReason { quarantine.recordCorruption(reason) }
        try outcome.get()
        // A clean stop has flushed the whole journal to the backend, including any write that had crashed an earlier
        // process. Those crashes therefore no longer indicate corruption.
        try marker.resetCrashCount()
    }

    /// Waits until corruption is found and the other replicas are complete, and returns a description of the
    /// corruption. Returns `nil` if the node cannot be rebuilt.
    private func waitUntilReadyToRebuild(of backend: MonitoredBackend) async throws -> String? {
        while true {
            try await Task.sleep(for: Self.pollInterval)
            guard let reason = backend.corruptionReason else { continue }
            logCorruption(reason)
            guard canRebuild else { return nil }
            quarantine.recordCorruption(reason)
            while try await !replacement.waitUntilOtherReplicasAreComplete(within: otherReplicasTimeout) {}
            return reason
        }
    }

    private func logCorruption(_ reason: String) {
        let consequence =
            canRebuild
            ? "the node rebuilds it once the other replicas are complete"
            : "no other node is known to have it, so restore a backup"
        logger.error(
            "the node's data is corrupt: \(consequence)",
            metadata: ["error": "\(reason)", ReasonCode.logField: "\(ReasonCode.backendCorrupt)"])
    }
}
