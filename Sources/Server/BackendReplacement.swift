import FoundationEssentials
import KVBackends
import KVClient
import KVConfiguration
import KVDocuments
import KVHTTP
import KVProtocols
import KVSecurity
import KVStorage
import Logging

/// Handles a change of backend in a node's configuration when the data cannot be converted. The node starts with an
/// empty backend in the same directory, and resyncs from the other replicas while the cluster keeps serving. The
/// directory's old content is moved aside and can be restored.
struct BackendReplacement {
    private static let pollInterval = Duration.milliseconds(500)

    let cluster: ClusterConfiguration
    let configuration: NodeConfiguration
    let factories: [BackendFactory]
    let security: ServerSecurity
    let logger: Logger

    var setup: BackendSetup {
        BackendSetup(
            configuration: configuration.backend, factories: factories, partitions: cluster.partitions, logger: logger)
    }

    /// Moves the old data aside if it belongs to another backend, or if an earlier move was interrupted. Before the
    /// move, waits without a timeout until the other replicas no longer need that data.
    /// - Throws: `StorageError` if the directory is in use or was converted, the new backend cannot be opened here, or
    ///   the old data cannot be moved; `CancellationError`.
    func setAsideDataIfNeeded() async throws {
        let (path, type) = (configuration.backend.path, configuration.backend.type)
        let previousBackendName = try setup.storedBackendIfDifferent()?.name
        // An earlier process may have been interrupted while it moved the data aside. Opening the directory would then
        // finish that move, regardless of the configured backend type.
        let isInterrupted = try DataDirectory.isBeingSetAside(path)
        guard isInterrupted || previousBackendName != nil else { return }
        logger.notice(
            """
            backend change detected: the data directory belongs to another backend, or moving its data aside was \
            interrupted
            """,
            metadata: [
                "kv.node": "\(configuration.name)", "found": "\(previousBackendName ?? "none")",
                "configured": "\(type)",
                "half": "\(isInterrupted)",
            ])
        // If the data cannot be moved aside, fail now rather than after a possibly endless wait.
        let directoryLock = try DataDirectory.exclusiveLock(path)
        try testNewBackend()
        if !isInterrupted { try setup.checkFileConflictsAfterSettingAside() }
        directoryLock.release()
        try await awaitOtherReplicas()
        let oldDataPath = try setup.setAside()
        logger.notice(
            """
            old data moved aside, resyncing from the other replicas; delete the old data when the cluster is \
            healthy
            """,
            metadata: ["kv.node": "\(configuration.name)", "folder": "\(oldDataPath)", "backend": "\(type)"])
    }

    private func testNewBackend() throws(StorageError) {
        let backend = configuration.backend
        try BackendTrial.run(in: backend.path) { path throws(StorageError) in
            try BackendRegistry.open(
                type: backend.type,
                BackendContext(path: path, partitions: cluster.partitions, options: backend.options), in: factories)
        } check: { trial throws(StorageError) in
            try ServerProcess.requireDurable(trial, type: backend.type, in: cluster)
            try StoreOwnership(of: trial, partitions: cluster.partitions).check(for: nil)
        }
    }

    /// Waits until the other replicas no longer need this node's data.
    ///
    /// The controller must report no obstacle for a whole `confirmationPeriod`, so that what it knew about the other
    /// nodes before the wait has expired. Otherwise nodes that are restarted together could each assume that the other
    /// nodes are still up.
    private func awaitOtherReplicas() async throws {
        try await awaitOtherReplicas(reportObstacle: reportObstacle) {
            try await Task.sleep(for: BackendReplacement.pollInterval)
        }
    }

    private func awaitOtherReplicas(reportObstacle: (String) -> Void, sleepBetweenPolls: () async throws -> Void)
        async throws
    {
        let configuredAddresses = cluster.controlAddresses.map(\.description)
        let savedAddresses = try KnownPeers(dataDirectory: configuration.backend.path).controlAddresses()
        let addresses = try (configuredAddresses + savedAddresses.filter { !configuredAddresses.contains($0) }).map {
            try ServerAddress("\(security.scheme)://\($0)")
        }
        let directory = configuration.backend.path
        let clusterID =
            try SavedIdentifier(clusterIDIn: directory).read() ?? Enrollment.read(in: directory)?.ticket.cluster
        let transport = Transport(Access(tlsSettings: security.certificates?.client, token: nil))
        try await BackendReplacement.awaitOtherReplicas(
            clearFor: confirmationPeriod, now: { .now }, obstacle: { await obstacle(transport, addresses, clusterID) },
            reportObstacle: reportObstacle,
            sleepBetweenPolls: sleepBetweenPolls)
    }

    /// How long the controller must continuously report that this node may discard its data.
    private var confirmationPeriod: Duration { cluster.failAfter + cluster.heartbeat * 2 }

    private struct TimedOut: Error {}

    /// Waits until the other replicas have not needed this node's data for `confirmationPeriod`.
    /// - Parameter timeout: the maximum wait, in addition to `confirmationPeriod`.
    /// - Returns: `false` if the wait timed out.
    func waitUntilOtherReplicasAreComplete(within timeout: Duration) async throws -> Bool {
        let deadline = ContinuousClock.now + confirmationPeriod + timeout
        do {
            try await awaitOtherReplicas { reason in
                logger.warning("waiting for the other replicas", metadata: ["reason": "\(reason)"])
            } sleepBetweenPolls: {
                guard ContinuousClock.now < deadline else { throw TimedOut() }
                try await Task.sleep(for: BackendReplacement.pollInterval)
            }
            return true
        } catch is TimedOut {
            return false
        }
    }

    /// Polls `obstacle` until it has continuously returned `nil` for `requiredDuration`.
    /// - Parameters:
    ///   - obstacle: returns the reason why the node cannot discard its data yet, or `nil` if the node can.
    ///   - reportObstacle: called with that reason whenever the reason changes.
    static func awaitOtherReplicas(
        clearFor requiredDuration: Duration, now: () -> ContinuousClock.Instant, obstacle: () async -> String?,
        reportObstacle: (String) -> Void, sleepBetweenPolls: () async throws -> Void
    ) async throws {
        var clearSince: ContinuousClock.Instant?
        var lastReported = ""
        while true {
            let polledAt = now()
            if let reason = await obstacle() {
                clearSince = nil
                if reason != lastReported { reportObstacle(reason) }
                lastReported = reason
            } else {
                let since = clearSince ?? polledAt
                clearSince = since
                if polledAt - since > requiredDuration { return }
            }
            try await sleepBetweenPolls()
        }
    }

    private func reportObstacle(_ reason: String) {
        logger.warning(
            """
            waiting for the other replicas: the old data can be replaced only while they are complete. \
            Alternatively, restore the previous backend type
            """,
            metadata: ["kv.node": "\(configuration.name)", "reason": "\(reason)"])
    }

    /// Queries the controller, and returns the reason why the node cannot discard its data yet, or `nil` if the node
    /// can.
    private func obstacle(_ transport: Transport, _ addresses: [ServerAddress], _ clusterID: UInt64?) async -> String? {
        let target = "/nodes/\(configuration.name.percentEncoded)/dispensable"
        // Send the cluster ID, because an old address may now belong to another cluster that has a node of the same
        // name.
        let headers = Transport.headers(clusterID: clusterID.map { String($0) })
        var failure = ""
        var rejection: String?
        // Every control port forwards the request to the active controller.
        for address in addresses {
            do throws(TransportFailure) {
                let response = try await transport.send(
                    .get, target, to: address, headers: headers, within: .seconds(2))
                if response.status == 200 { return BackendReplacement.obstacle(in: response) }
                rejection = rejection ?? BackendReplacement.obstacle(in: response)
            } catch {
                failure = error.reason
            }
        }
        return rejection ?? "the controller is unreachable (\(failure))"
    }

    static func obstacle(in response: ServerResponse) -> String? {
        guard response.status == 200 else {
            let problem = ProblemDocument(response.body)
            return "the controller returned an error (\(problem?.summary ?? "status \(response.status)"))"
        }
        do {
            let document = try JSONDecoder().decode(DispensableDocument.self, from: Data(response.body))
            return document.dispensable ? nil : document.reason ?? "the controller gave no reason"
        } catch {
            return "the server at the controller's address is not a controller of this release"
        }
    }
}
