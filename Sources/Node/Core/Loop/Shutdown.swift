import KVProtocols
import KVReplication
import KVStorage
import Logging

/// Performs a graceful shutdown: leadership moves to other replicas, then the operations in progress finish, then the
/// links close. Times are in milliseconds.
final class Shutdown {
    private static let transferTimeout: UInt64 = 8_000
    /// After this long without a client operation, the node assumes that no client depends on it.
    private static let idleThreshold: UInt64 = 1_000
    /// The time limit of two phases: how long operations may keep looking for a leader after the leadership transfer,
    /// and how long `drainOperations` waits for the operations in progress.
    private static let drainTimeout: UInt64 = 1_000
    private static let checkInterval: UInt64 = 20

    private let context: CoreContext
    private let cluster: ClusterState
    private let peers: Peers
    private let replicas: Replicas
    private let operations: OperationRunner
    private var begunAt: UInt64?
    private var transferEndedAt: UInt64?
    private var drainBegunAt: UInt64?
    private var checkedAt: UInt64 = 0
    private var transferCompletions: [@Sendable () -> Void] = []
    private var drainCompletions: [@Sendable () -> Void] = []

    init(context: CoreContext, cluster: ClusterState, peers: Peers, replicas: Replicas, operations: OperationRunner) {
        self.context = context
        self.cluster = cluster
        self.peers = peers
        self.replicas = replicas
        self.operations = operations
    }

    var hasBegun: Bool { begunAt != nil }

    /// Passes the list of nodes that are known to be stopping to the state machines.
    func publishStoppingNodes() {
        replicas.update(stoppingNodes: peers.stoppingNodes.union(hasBegun ? [cluster.me] : []).sorted())
    }

    /// Transfers leadership, and calls `completion` when that is done or has timed out.
    func transferLeadership(_ completion: @escaping @Sendable () -> Void) {
        guard transferEndedAt == nil else { return completion() }
        transferCompletions.append(completion)
        guard !hasBegun else { return }
        begunAt = context.now
        context.logger.notice("shutting down: transferring leadership")
        peers.broadcast(.leaving)
        publishStoppingNodes()
    }

    /// Rejects new operations, and calls `completion` when the operations in progress have finished or timed out.
    func drainOperations(_ completion: @escaping @Sendable () -> Void) {
        begunAt = begunAt ?? context.now
        drainBegunAt = drainBegunAt ?? context.now
        drainCompletions.append(completion)
        operations.rejectNewOperations(with: .notLeader(leader: nil))
    }

    /// Calls the completions of the shutdown phases that have finished or timed out.
    /// - Parameter awaitsNewController: whether the embedded controller has yet to start on another node.
    func advance(awaitsNewController: @autoclosure () -> Bool) {
        guard let begunAt, case let now = context.now, now >= checkedAt + Self.checkInterval else { return }
        checkedAt = now
        let hasTimedOut = now >= begunAt + Self.transferTimeout
        if !transferCompletions.isEmpty, hasTimedOut || mayStopNow && !awaitsNewController() {
            if hasTimedOut {
                context.logger.warning("leadership transfer timed out: requests may fail during the shutdown")
            }
            transferEndedAt = transferEndedAt ?? now
            for completion in transferCompletions { completion() }
            transferCompletions = []
        }
        // Expire the operations that are still waiting for a leader: the HTTP server cannot close until they finish,
        // and their clients can use other nodes.
        if let transferEndedAt, now >= transferEndedAt + Self.drainTimeout { operations.timeOutWaiting() }
        if !drainCompletions.isEmpty, let drainBegunAt, operations.count == 0 || now >= drainBegunAt + Self.drainTimeout
        {
            replicas.stepAll(.resign)
            peers.broadcast(.rejectsOperations)
            callCompletions()
        }
    }

    func callCompletions() {
        for completion in transferCompletions + drainCompletions { completion() }
        (transferCompletions, drainCompletions) = ([], [])
    }

    /// Whether other nodes have taken over every partition of this node, or waiting for a takeover would gain nothing.
    private var mayStopNow: Bool {
        guard context.storage.failure == nil, cluster.rejectionReason == nil, let map = cluster.map else { return true }
        return replicas.all.allSatisfy { replica in
            guard replica.machine.isMember else { return true }
            let membership = replica.machine.state.membership
            let availablePeers = membership.everyone.filter {
                peers.connected.contains($0) && !peers.stoppingNodes.contains($0)
            }
            guard membership.canWork(with: availablePeers, policy: map.unsizedPolicy) else {
                return context.now >= operations.lastClientTrafficAt + Self.idleThreshold
                    || !membership.everyone.contains { $0 != cluster.me && peers.mayBeRestarting($0, now: context.now) }
            }
            return replica.machine.leader.map { $0 != cluster.me } ?? false
        }
    }
}
