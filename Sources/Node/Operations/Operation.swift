public import KVProtocols

/// A client's request for one key, or for a partition as a whole.
public enum Operation: Hashable, Sendable {
    case get(Key)
    /// Writes a value. `expiresAt` is in milliseconds since 1970; 0 means never. See also `keptExpiry`.
    case put(Key, value: [UInt8], expiresAt: UInt64, Condition)
    case delete(Key, Condition)
    /// Adds to a decimal number in the value; an absent key counts as 0. `expiresAt` applies only if the key is
    /// absent or has expired: an existing value keeps its expiry, or stays without one.
    case increment(Key, by: Int64, expiresAt: UInt64 = 0)
    case transaction(Transaction)
    /// Checks that the leader's store is current. Returns `.barrierPassed` once a read quorum has confirmed this leader
    /// after the barrier arrived, and all earlier proposals are chosen. This proves that the records that the leader's
    /// store held when the barrier arrived were the newest at that moment. A barrier is rejected with `.electing` until
    /// the leader knows the chosen record of every key.
    case barrier

    /// The lowest transfer rate that timeouts allow for. A large write crosses two links, which may be as slow as
    /// 10 Mbit/s.
    package static let minimumBytesPerMillisecond = 500

    /// A special `expiresAt` for a put, which keeps the expiry of the replaced value, if any.
    @inlinable public static var keptExpiry: UInt64 { .max }

    /// Whether the operation may change data. If so, a lost response makes its outcome unknown.
    @inlinable public var isWrite: Bool {
        switch self {
        case .get, .barrier: false
        case .put, .delete, .increment: true
        case .transaction(let transaction): transaction.isWrite
        }
    }

    /// Whether the operation frees disk space, so that it is accepted even if the disk is nearly full.
    @inlinable public var freesSpace: Bool {
        switch self {
        case .delete: true
        case .transaction(let transaction): transaction.onlyDeletes
        case .get, .put, .increment, .barrier: false
        }
    }

    /// The operation's key, or a transaction's first key; `nil` for a barrier.
    @inlinable public var key: Key? {
        switch self {
        case .get(let key), .put(let key, _, _, _), .delete(let key, _), .increment(let key, _, _): key
        case .transaction(let transaction): transaction.keys.first
        case .barrier: nil
        }
    }

    /// All keys of the operation.
    @inlinable public var keys: [Key] {
        if case .transaction(let transaction) = self { transaction.keys } else { key.map { [$0] } ?? [] }
    }
}

/// The condition of a write, evaluated against the key's newest proposed record.
public enum Condition: Hashable, Sendable {
    case none
    /// The key has a value (`If-Match: *`).
    case present
    /// The key has no value (`If-None-Match: *`).
    case absent
    /// The key has a value with one of these versions (`If-Match: "…"`).
    case version([Version])
    /// The key has a value with this version. Unlike with `.version`, watchers are not notified of a put that leaves
    /// the value unchanged.
    case renewal(Version)
}

extension Condition {
    /// Whether the condition holds.
    /// - Parameter version: the version of the key's value; `nil` if the key has no value, or an expired one.
    @inlinable public func holds(for version: Version?) -> Bool {
        switch self {
        case .none: true
        case .present: version != nil
        case .absent: version == nil
        case .version(let expectedVersions): version.map(expectedVersions.contains) ?? false
        case .renewal(let expectedVersion): version == expectedVersion
        }
    }
}

/// The outcome of an operation. For writes, only `.written`, `.absent` and `.transacted` guarantee that the result is
/// durable on a write quorum.
public enum Outcome: Hashable, Sendable {
    /// The result of a get.
    case value(Record)
    /// A get found nothing, or a conditional delete had nothing to delete.
    case absent
    /// A barrier succeeded.
    case barrierPassed
    /// The write is durable on `acks` members, of which `required` were needed; `value` is the result of an increment.
    case written(Version, acks: Int, required: Int, value: Int64?)
    /// The result of a transaction: whether all tests held, and the outcomes of the branch that ran. That branch's
    /// writes are chosen, because the transaction record is durable on a write quorum.
    case transacted(Bool, [Outcome])
    /// Nothing was written: the condition does not hold for the current version (`nil`: the key has no value).
    case conditionFailed(current: Version?)
    /// Nothing was written: the value is not a decimal number, or the sum does not fit 64 bits.
    case notANumber(current: Version)
    /// Nothing was or will be written; the operation may be retried elsewhere or later.
    case rejected(OperationRejection)
    /// The write may take effect now, later or never. The system never retries it.
    case unknown(acked: Int, required: Int)
}

extension Outcome {
    /// The total length of the values that the outcome returns.
    @inlinable public var valueBytes: Int {
        switch self {
        case .value(let record): record.value?.count ?? 0
        case .transacted(_, let outcomes): outcomes.reduce(0) { $0 + $1.valueBytes }
        default: 0
        }
    }

    /// Whether the outcome holds more than 16 KiB of values and wrote nothing, so that a node short of memory may
    /// replace it with a rejection.
    @inlinable public var isLargeRead: Bool {
        guard valueBytes > 16 << 10 else { return false }
        guard case .transacted(_, let outcomes) = self else { return true }
        return !outcomes.contains { if case .written = $0 { true } else { false } }
    }
}

/// The reason why an operation was rejected before anything was proposed.
public enum OperationRejection: Hashable, Sendable {
    /// This member is not the leader. `leader` is the node that it believes to be the leader.
    case notLeader(leader: NodeID?)
    /// An election or a membership change is in progress on this member, and will finish soon.
    case electing
    /// Fewer than `required` members can be reached.
    case noQuorum(reachable: Int, required: Int)
    /// The member can't write, or has reached its limit of waiting operations or of memory for responses.
    case overloaded
    /// The operation timed out before it could be proposed.
    case timeout
    /// The leader's disk is full, or so many members' disks are full that no write quorum can store a value. Deletes
    /// and repairs may still work.
    case full
    /// The leader's own storage failed.
    case failed
    /// The gets of a transaction exceed its read limit.
    case tooLarge
}
