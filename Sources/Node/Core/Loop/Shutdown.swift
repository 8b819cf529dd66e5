import KVProtocols
import KVReplication
import KVStorage
import Logging

/// Performs a graceful shutdown: leadership moves to other replicas, then the operations in progress finish, then the
/// links close. Times are in milliseconds.
final class Shutdown {
    private static let transferTimeout: UInt64 = 8_000
    /// After this long without a client operation, the node assumes that no client depends on it.
    private static let idleAfter: UInt64 = 1_000
    /// How long operations may keep looking for a leader after the transfer, and how long the final operations may
    /// take.
    private static let drainTimeout: UInt64 = 1_000
    private static let checkInterval: UInt64 = 20

    private let context: CoreContext
    private let cluster: ClusterState
    private let peers: Peers
    private let replicas: Replicas
    private let operations: OperationRunner
    private var begunAt: UInt64?
    private var leftAt: UInt64?
    private var finishingAt: UInt64?
    private var checkedAt: UInt64 = 0
    private var leaveCompletions: [@Sendable () -> Void] = []
    private var finishCompletions: [@Sendable () -> Void] = []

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
        replicas.note(stoppingNodes: peers.stoppingNodes.union(hasBegun ? [cluster.me] : []).sorted())
    }

    /// Transfers leadership, and calls `completion` when that is done or has timed out.
    func leave(_ completion: @escaping @Sendable () -> Void) {
        guard leftAt == nil else { return completion() }
        leaveCompletions.append(completion)
        guard !hasBegun else { return }
        begunAt = context.now
        context.logger.notice("shutting down: transferring leadership")
        peers.broadcast(.leaving)
        publishStoppingNodes()
    }

    /// Rejects new operations, and calls `completion` when the operations in progress have finished or timed out.
    func finish(_ completion: @escaping @Sendable () -> Void) {
        begunAt = begunAt ?? context.now
        finishingAt = finishingAt ?? context.now
        finishCompletions.append(completion)
        operations.close(with: .notLeader(leader: nil))
    }

    /// Calls the completions of the shutdown phases that have finished or timed out.
    /// - Parameter awaitsController: whether the embedded controller has yet to start on another node.
    func advance(awaitsController: @autoclosure () -> Bool) {
        guard let begunAt, case let now = context.now, now >= checkedAt + Self.checkInterval else { return }
        checkedAt = now
        let hasTimedOut = now >= begunAt + Self.transferTimeout
        if !leaveCompletions.isEmpty, hasTimedOut || mayStopNow && !awaitsController() {
            if hasTimedOut {
                context.logger.warning("leadership transfer timed out: requests may fail during the shutdown")
            }
            leftAt = leftAt ?? now
            for completion in leaveCompletions { completion() }
            leaveCompletions = []
        }
        // Expire the operations that are still waiting for a leader: the HTTP server cannot close until they finish,
        // and their clients can use other nodes.
        if let leftAt, now >= leftAt + Self.drainTimeout { operations.expireWaiting() }
        if !finishCompletions.isEmpty, let finishingAt, operations.count == 0 || now >= finishingAt + Self.drainTimeout
        {
            replicas.stepAll(.resign)
            peers.broadcast(.finished)
            end()
        }
    }

    /// Calls all remaining completions.
    func end() {
        for completion in leaveCompletions + finishCompletions { completion() }
        (leaveCompletions, finishCompletions) = ([], [])
    }

    /// Whether other nodes have taken over every partition of this node, or waiting for a takeover would gain nothing.
    private var mayStopNow: Bool {
        guard context.storage.failure == nil, cluster.refusal == nil, let map = cluster.map else { return true }
        return replicas.all.allSatisfy { replica in
            guard replica.machine.isMember else { return true }
            let membership = replica.machine.state.membership
            let others = membership.everyone.filter {
                peers.connected.contains($0) && !peers.stoppingNodes.contains($0)
            }
            guard membership.canWork(with: others, policy: map.unsizedPolicy) else {
                return context.now >= operations.lastClientTrafficAt + Self.idleAfter
                    || !membership.everyone.contains { $0 != cluster.me && peers.mayBeRestarting($0, now: context.now) }
            }
            return replica.machine.leader.map { $0 != cluster.me } ?? false
        }
    }
}
