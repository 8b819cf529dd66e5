package import KVDocuments
package import KVProtocols
import KVSystem
package import Logging
import Synchronization

/// The controller inside a node. It is active while the node leads the system partition, the replicated partition that
/// stores the controller's state.
///
/// The actor blocks its own queue while a write commits, because an `await` would let other calls see a state that is
/// about to change.
package actor EmbeddedController {
    /// Reports the cluster's status while no controller is available.
    nonisolated package let standby: StandbyController
    private let core: EmbeddedCore
    private let system: any SystemPartition
    private let isLeading = Atomic(false)
    private let cachedDropClaimants = Mutex<[String]>([])
    private let executor = QueueExecutor(label: "kv.controller")

    nonisolated package var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

    /// Creates the controller for the node `name`. Call `run` to start it.
    /// - Parameters:
    ///   - isFounder: whether this node creates the cluster if none of the configured nodes belongs to one.
    ///     `allow_bootstrap` or `kv bootstrap` must also allow that.
    ///   - transferLeadership: makes the node transfer leadership of the system partition to the given replica.
    package init(
        name: String, settings: ControllerSettings, isFounder: Bool, system: any SystemPartition, logger: Logger,
        transferLeadership: @escaping @Sendable (NodeID) -> Void
    ) {
        self.system = system
        standby = StandbyController(hostNodeName: name, settings: settings, watching: executor, logger: logger) {
            system.status
        }
        core = EmbeddedCore(
            name: name, settings: settings, isFounder: isFounder, system: system, logger: logger,
            clock: .system,
            transferLeadership: transferLeadership
        ) { SystemRandomNumberGenerator() }
    }

    /// Runs until the task is cancelled.
    package func run() async {
        while true {
            core.tick()
            isLeading.store(core.isLeading, ordering: .relaxed)
            let names: [String] = core.dropClaimants
            cachedDropClaimants.locked { $0 = names }
            do { try await Task.sleep(for: .milliseconds(100)) } catch { return }
        }
    }

    /// Saves the newest events. Call this before the node transfers its leadership of the system partition.
    package func flush() { core.activeCore()?.flush() }

    /// The controller, if it is active on this node. Use the result for a single request, and not for heartbeats, ticks
    /// or a recovery.
    package func activeController() -> Controller? {
        core.activeCore().map { Controller(Controller.SharedCore(core: $0, executor: executor)) }
    }

    /// Whether the controller is active on this node and responsive. Reading this does not wait for the controller's
    /// queue, so the value may be one tick old.
    nonisolated package var isActive: Bool {
        isLeading.load(ordering: .relaxed) && !executor.isStalled && system.status.term != nil
    }

    /// Whether a node of an existing cluster has recently sent a heartbeat here. See `Heartbeat.hasDetectedCluster`.
    package var hasDetectedCluster: Bool { core.hasDetectedCluster }

    /// The names of untrusted nodes that claim that a recovery has dropped this node, for `Heartbeat.dropClaimants`.
    /// Every heartbeat needs this value, so reading it does not wait for the controller's queue.
    nonisolated package var dropClaimants: [String] { cachedDropClaimants.locked { $0 } }

    /// The status to show while this node has no cluster map.
    /// - Parameter memberAddress: the control address of a node that has a map, if one is known and can be trusted.
    package func foundingStatus(memberAddress: String?) -> FoundingStatus {
        core.foundingStatus(memberAddress: memberAddress)
    }

    /// Allows this process to create the cluster even if `allow_bootstrap` is false.
    /// - Throws: `.conflict` unless this is the first node of the configuration.
    package func bootstrap() throws(ControllerError) -> BootstrapProgress { try core.bootstrap() }

    /// Handles every heartbeat that reaches this node. If the controller is not active here, this node replies with its
    /// own cluster map, or uses the heartbeat to create the cluster.
    /// - Throws: `.notActive` if the sender should try another node, and the errors of `Controller.heartbeat`.
    nonisolated package func heartbeat(_ heartbeat: Heartbeat) async throws(ControllerError) -> HeartbeatReply {
        if !isActive { await standby.recordHeartbeat(heartbeat) }
        guard !executor.isStalled else { throw .notActive }
        return try await handle(heartbeat)
    }

    private func handle(_ heartbeat: Heartbeat) throws(ControllerError) -> HeartbeatReply {
        defer { isLeading.store(core.isLeading, ordering: .relaxed) }
        return try core.heartbeat(heartbeat)
    }

    /// Like `Controller.recover`, but also recreates the system partition. It needs no active controller.
    package func recover(_ request: RecoveryRequest) async throws(ControllerError) -> RecoveryDocument {
        try core.beginRecovery(request)
        while true {
            if let document = try core.pollRecovery() { return document }
            do {
                try await Task.sleep(for: .milliseconds(20))
            } catch {
                core.cancelRecovery()
                throw ControllerError(.unavailable, "The recovery was interrupted. Run kv recover again.")
            }
        }
    }
}
