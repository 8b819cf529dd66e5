import KVProtocols
import KVReplication
import KVPeers

/// The node's state that `Router` reads: the time, the cluster map, the local replicas' roles and the peer links.
protocol RoutingView {
    var now: UInt64 { get }
    var me: NodeID { get }
    var map: ClusterMap? { get }
    func role(in partition: PartitionID) -> Router.Role
    func isConnected(_ node: NodeID) -> Bool
    /// Whether the peer accepts operations. It stops accepting them at the end of its shutdown.
    func acceptsOperations(_ node: NodeID) -> Bool
}

/// Tracks the pending operations and decides where each one runs. An operation that was rejected before it was proposed
/// may be retried until its deadline; a write that may have been proposed is never retried.
struct Router {
    enum Role: Equatable {
        case leader
        case follower(of: NodeID?)
        case nonMember
    }

    enum Route: Equatable {
        case local
        case forward(PeerRequest, to: NodeID)
        case wait
    }

    /// An operation and its outcome. It is not a tuple, because large tuples are copied through the Swift runtime.
    struct FinishedOperation {
        let pending: PendingOperation
        let outcome: Outcome

        init(_ pending: consuming PendingOperation, _ outcome: consuming Outcome) {
            self.pending = pending
            self.outcome = outcome
        }
    }

    /// An operation's ID as a dictionary key. Clients cannot choose these numbers, so a cheap hash is safe.
    private struct ID: Hashable {
        let number: UInt64

        init(_ number: UInt64) { self.number = number }

        func _rawHashValue(seed: Int) -> Int { tableHash(of: number, seed: seed) }
    }

    /// How long an operation is retried while the leader rejects it for lack of a quorum. The client then gets the
    /// error.
    private static let quorumTimeoutMilliseconds: UInt64 = 1_000
    /// How long after its deadline a forwarded operation still waits for the leader's response.
    private static let forwardingGraceMilliseconds: UInt64 = 250
    private static let retryMilliseconds: UInt64 = 10

    private var operations: [ID: PendingOperation] = [:]
    /// The IDs of the operations that wait for a leader, a quorum or a flush, in the order in which they were queued.
    /// Some may have finished already.
    private(set) var waiting: [UInt64] = []
    /// The last known leader of each partition that has no replica here.
    private var leaderHints: [NodeID?]
    private var detours = Detours()

    init(partitions: Int) { leaderHints = Array(repeating: nil, count: partitions) }

    var count: Int { operations.count }

    subscript(id: UInt64) -> PendingOperation? { operations[ID(id)] }

    /// All pending operations, in no particular order.
    var all: some Sequence<PendingOperation> { operations.values }

    /// The IDs of the matching operations, sorted so that simulations are repeatable.
    func ids(where isIncluded: (PendingOperation) -> Bool) -> [UInt64] {
        operations.compactMap { isIncluded($0.value) ? $0.key.number : nil }.sorted()
    }

    // MARK: Leaders

    /// The leader as far as this node knows. For a partition without a local replica, this is the last known leader if
    /// that node is reachable, or else the first reachable replica.
    func leader(of partition: PartitionID, in view: some RoutingView) -> NodeID? {
        switch view.role(in: partition) {
        case .leader: return view.me
        case .follower(let leader): return leader.flatMap { view.acceptsOperations($0) ? $0 : nil }
        case .nonMember:
            let index = Int(partition.rawValue)
            if let hint = leaderHints[index], view.isConnected(hint), view.acceptsOperations(hint) { return hint }
            return view.map?.partitions[index].members.first { view.isConnected($0) && view.acceptsOperations($0) }
        }
    }

    mutating func record(leader: NodeID?, of partition: PartitionID) { leaderHints[Int(partition.rawValue)] = leader }

    /// Stops assuming that `node` is the partition's leader. For a partition without a local replica, the next replica
    /// is tried instead.
    mutating func invalidateLeader(_ node: NodeID, _ partition: PartitionID, in view: some RoutingView) {
        guard Int(partition.rawValue) < leaderHints.count, leader(of: partition, in: view) == node else { return }
        record(leader: Self.member(of: partition, after: node, in: view), of: partition)
    }

    private static func member(of partition: PartitionID, after node: NodeID?, in view: some RoutingView) -> NodeID? {
        guard let members = view.map?.partitions[Int(partition.rawValue)].members, !members.isEmpty else { return nil }
        let position = node.flatMap { members.firstIndex(of: $0) } ?? members.count - 1
        return members[(position + 1) % members.count]
    }

    // MARK: Routing

    mutating func route(_ id: UInt64, _ pending: consuming PendingOperation, in view: some RoutingView) -> Route {
        let (partition, now) = (pending.partition, view.now)
        pending.awaitsFlush = false
        if pending.origin.assumesLocalLeader || view.role(in: partition) == .leader {
            pending.stage = .inStateMachine
            operations[ID(id)] = pending
            return .local
        }
        var relay =
            detours.isEmpty
            ? nil : detours.relay(for: pending, leaderHint: leaderHints[Int(partition.rawValue)], in: view)
        let direct = leader(of: partition, in: view).flatMap { $0 != view.me && view.isConnected($0) ? $0 : nil }
        if relay == nil, direct == nil { relay = Detours.relayCandidate(for: pending, in: view) }
        guard let target = relay ?? direct else {
            pending.leaderlessSince = pending.leaderlessSince ?? now
            operations[ID(id)] = pending
            scheduleRetry(id, now: now)
            return .wait
        }
        if let relay { detours.recordRelay(relay, knowsLeaderOf: Int(partition.rawValue), now: now) }
        let remainingTimeout = UInt32(min(max(pending.deadline, now + 1) - now, 3_600_000))
        let request: PeerRequest =
            relay == nil
            ? .operation(partition, pending.operation, timeoutMilliseconds: remainingTimeout)
            : .detour(partition, pending.operation, timeoutMilliseconds: remainingTimeout)
        pending.stage = .forwarded(target)
        operations[ID(id)] = pending
        return .forward(request, to: target)
    }

    /// Records whether an operation that runs on this node still waits for its records to be read from the backend.
    mutating func setStage(_ id: UInt64, isPrefetching: Bool) {
        operations[ID(id)]?.stage = isPrefetching ? .prefetching : .inStateMachine
    }

    /// Delays a write until the write buffer has been flushed. The write was routed to this node, but has not been
    /// proposed.
    mutating func awaitFlush(_ id: UInt64, now: UInt64) {
        operations[ID(id)]?.awaitsFlush = true
        scheduleRetry(id, now: now)
    }

    /// Removes and returns the waiting operations whose retry time has come.
    mutating func takeRetries(now: UInt64) -> [(id: UInt64, operation: PendingOperation)] {
        guard !waiting.isEmpty else { return [] }
        var retries: [(UInt64, PendingOperation)] = []
        var stillWaiting: [UInt64] = []
        for id in waiting {
            guard let operation = operations[ID(id)], case .waiting(let retryAt) = operation.stage else { continue }
            if now >= retryAt { retries.append((id, operation)) } else { stillWaiting.append(id) }
        }
        waiting = stillWaiting
        return retries
    }

    private mutating func scheduleRetry(_ id: UInt64, now: UInt64) {
        operations[ID(id)]?.stage = .waiting(retryAt: now + Self.retryMilliseconds)
        waiting.append(id)
    }

    // MARK: Outcomes

    /// Handles an outcome from a peer, or from this node if `node` is `nil`. Returns `nil` if the outcome is stale or
    /// the operation will be retried.
    mutating func finish(_ id: UInt64, _ outcome: Outcome, from node: NodeID?, in view: some RoutingView)
        -> FinishedOperation?
    {
        guard let index = operations.index(forKey: ID(id)) else { return nil }
        if let node, operations.values[index].stage != .forwarded(node) { return nil }
        guard case .rejected(let rejection) = outcome, !operations.values[index].origin.assumesLocalLeader else {
            return FinishedOperation(operations.remove(at: index).value, outcome)
        }
        if mayRetry(id, rejection, from: node, in: view) {
            scheduleRetry(id, now: view.now)
            return nil
        }
        guard let operation = operations.removeValue(forKey: ID(id)) else { return nil }
        switch rejection {
        case .notLeader, .electing:
            return FinishedOperation(
                operation, .rejected(Self.noQuorumRejection(for: operation, in: view) ?? rejection))
        default: return FinishedOperation(operation, outcome)
        }
    }

    /// Fails an operation that has timed out. If a state machine has the operation, cancel it there first.
    mutating func timeOut(_ id: UInt64, in view: some RoutingView) -> FinishedOperation? {
        guard let operation = operations[ID(id)] else { return nil }
        switch operation.stage {
        case .waiting where operation.awaitsFlush:
            return abandon(id, .overloaded, in: view)
        case .waiting:
            return abandon(id, Self.noQuorumRejection(for: operation, in: view) ?? .timeout, in: view)
        case .forwarded where view.now < operation.deadline + Self.forwardingGraceMilliseconds:
            // Wait a little longer. The leader has the same deadline, and its response is more precise than a timeout
            // here.
            return nil
        case .forwarded, .prefetching, .inStateMachine:
            return abandon(id, .timeout, in: view)
        }
    }

    /// Fails an operation without involving its state machine. The outcome of a write that may have been proposed is
    /// unknown.
    mutating func abandon(_ id: UInt64, _ rejection: OperationRejection, in view: some RoutingView)
        -> FinishedOperation?
    {
        guard let pending = operations.removeValue(forKey: ID(id)) else { return nil }
        guard pending.operation.isWrite, pending.stage.mayHaveBeenProposed else {
            return FinishedOperation(pending, .rejected(rejection))
        }
        return FinishedOperation(pending, .unknown(acked: 0, required: (view.map?.policy ?? .standard).write))
    }

    /// Handles a broken link to a peer. Reads are retried; writes may or may not have been applied.
    mutating func peerDisconnected(_ node: NodeID, in view: some RoutingView) -> [FinishedOperation] {
        var finishedOperations: [FinishedOperation] = []
        for id in ids(where: { $0.stage == .forwarded(node) }) {
            if operations[ID(id)]?.operation.isWrite == false {
                scheduleRetry(id, now: view.now)
            } else if let finishedOperation = abandon(id, .failed, in: view) {
                finishedOperations.append(finishedOperation)
            }
        }
        return finishedOperations
    }

    private mutating func mayRetry(
        _ id: UInt64, _ rejection: OperationRejection, from node: NodeID?, in view: some RoutingView
    ) -> Bool {
        guard let operation = operations[ID(id)], view.now < operation.deadline else { return false }
        operations[ID(id)]?.lastRejection = rejection
        switch rejection {
        case .notLeader(let leader):
            let partition = operation.partition
            // The leader named in the rejection is useless if it is the rejecting node itself, or this node.
            let isUselessHint = leader == node || leader == view.me
            if let node, let leader, !isUselessHint, !view.isConnected(leader) {
                detours.recordRelay(node, knowsLeaderOf: Int(partition.rawValue), now: view.now)
            }
            record(leader: isUselessHint ? Self.member(of: partition, after: node, in: view) : leader, of: partition)
            return true
        case .electing:
            return true
        case .noQuorum:
            let since = operation.quorumLostAt ?? view.now
            operations[ID(id)]?.quorumLostAt = since
            return view.now < since + Self.quorumTimeoutMilliseconds
        case .overloaded, .timeout, .full, .failed, .tooLarge:
            return false
        }
    }

    /// Returns `.noQuorum` if this node can see that the leader is missing because too few replicas are reachable.
    private static func noQuorumRejection(for operation: PendingOperation, in view: some RoutingView)
        -> OperationRejection?
    {
        if case .noQuorum = operation.lastRejection { return operation.lastRejection }
        guard let map = view.map else { return nil }
        let membership = map.partitions[Int(operation.partition.rawValue)]
        let members = membership.members
        let quorum = membership.quorum ?? map.unsizedPolicy.quorum
        let reachable = members.count { view.isConnected($0) || $0 == view.me }
        let required = operation.operation.isWrite ? quorum.write(of: members.count) : quorum.read(of: members.count)
        return reachable < required ? .noQuorum(reachable: reachable, required: required) : nil
    }

    /// Returns a description of each violated invariant. Call it at the end of a turn.
    func checkInvariants(in view: some RoutingView) -> [String] {
        ids { _ in true }.compactMap { id in
            switch operations[ID(id)]?.stage {
            case .waiting where waiting.count(where: { $0 == id }) != 1: "operation \(id) is not queued exactly once"
            case .forwarded(let node) where !view.isConnected(node): "operation \(id) waits for a disconnected peer"
            default: nil
            }
        }
    }
}
