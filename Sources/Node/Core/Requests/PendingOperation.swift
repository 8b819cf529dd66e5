import KVProtocols
import KVReplication

/// An operation that has no outcome yet.
struct PendingOperation {
    enum Stage: Equatable {
        /// No leader is known, or the leader temporarily rejected the operation.
        case waiting(retryAt: UInt64)
        /// This node is the leader, and the reader threads are fetching the operation's records.
        case prefetching
        case inStateMachine
        case forwarded(NodeID)

        var mayHaveBeenProposed: Bool {
            switch self {
            case .waiting, .prefetching: false
            case .inStateMachine, .forwarded: true
            }
        }
    }

    /// The sender of the operation, which also receives the outcome.
    enum Origin {
        case client(@Sendable (OperationResult) -> Void)
        /// A client, for one operation of its batch.
        case batch(@Sendable (Int, OperationResult) -> Void, id: Int)
        /// A peer, which sent the request with this ID.
        case peer(NodeID, id: UInt64)
        /// A peer that has no link to the leader, and therefore relays the operation through this node.
        case detour(NodeID, id: UInt64)
        /// This node itself, as the leader: a read barrier for a listing or a backup, or a read that deletes an expired
        /// key.
        case internalRead((Outcome) -> Void)
        /// The application (such as Redis) of a partition that this node leads under the given ballot.
        case application(Ballot, (Outcome) -> Void)

        var isClient: Bool {
            switch self {
            case .client, .batch: true
            case .peer, .detour, .internalRead, .application: false
            }
        }

        /// Whether the sender assumed that this node is the leader. The operation is then neither forwarded nor
        /// retried.
        var assumesLocalLeader: Bool {
            switch self {
            case .client, .batch, .detour: false
            case .peer, .internalRead, .application: true
            }
        }
    }

    let partition: PartitionID
    let operation: Operation
    let begunAt: UInt64
    let deadline: UInt64
    let origin: Origin
    var stage: Stage
    var lastRejection: OperationRejection = .timeout
    /// Whether this node is the leader and is holding the operation until a flush completes, because its disk is nearly
    /// full.
    var awaitsFlush = false
    /// When the operation was first rejected for lack of a quorum.
    var quorumLostAt: UInt64?
    /// When this node first found no reachable leader for the operation.
    var leaderlessSince: UInt64?

    var isClientWriteWithExpiry: Bool { origin.isClient && Self.setsExpiry(operation) }

    private static func setsExpiry(_ operation: Operation) -> Bool {
        switch operation {
        case .put(_, _, let expiresAt, _), .increment(_, _, let expiresAt):
            expiresAt != 0 && expiresAt != Operation.keptExpiry
        case .transaction(let transaction): (transaction.then + transaction.otherwise).contains(where: setsExpiry)
        default: false
        }
    }

    /// Returns the outcome to send to the forwarding peer. If a congested link could not carry it, returns an
    /// `.overloaded` rejection instead, because the peer would otherwise wait until its timeout.
    func outcomeForPeer(_ outcome: Outcome, isCongested: @autoclosure () -> Bool) -> Outcome {
        outcome.isLargeRead && isCongested() ? .rejected(.overloaded) : outcome
    }
}
