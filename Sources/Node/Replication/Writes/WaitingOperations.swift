import DequeModule
import KVProtocols

/// A client's operation that waits at the leader for one of three events: the leader learns the chosen record of the
/// operation's key, writes of that key become chosen, or a read quorum confirms the leadership.
struct WaitingOperation: Sendable {
    let id: UInt64
    let operation: Operation
    let wallMilliseconds: UInt64
    /// The confirmation round that this operation waits for; a later round is also sufficient. The round is sent after
    /// the operation arrived.
    var round: UInt64?
    /// For a barrier, the sequence number of the last proposal that must be chosen before the barrier completes.
    var lastSequence: UInt64 = 0
    /// The first confirmation round in which the leader sent its versions of the operation's keys to other replicas for
    /// verification (`VersionClaim`); 0 if it has sent none yet.
    var firstClaimRound: UInt64 = 0
    /// The number of the operation's keys that `deferForVersionClaim` has processed so far, whether or not it added
    /// them to a `VersionClaim`.
    var claimedKeyCount: Int = 0
}

/// The client operations that a leader has neither responded to nor proposed.
///
/// Between steps of the state machine, each operation is in exactly one queue. A caller that takes an operation must
/// respond to it, propose it or queue it again. The leader limits `count` to `MachineSettings.maximumWaiting`.
struct WaitingOperations: Sendable {
    private var parked: [Key: [WaitingOperation]] = [:]
    private var parkedCount = 0
    private var awaitingConfirmation: [WaitingOperation] = []
    /// The number of entries already taken from the front of `awaitingConfirmation`. They are removed in batches.
    private var takenConfirmedCount = 0
    private var barriers: [WaitingOperation] = []
    private var pendingReads = PendingReads()

    /// The number of waiting operations. O(1).
    var count: Int {
        parkedCount + awaitingConfirmation.count - takenConfirmedCount + barriers.count + pendingReads.reads.count
    }

    /// The IDs of the waiting operations, sorted so that runs are reproducible.
    var ids: [UInt64] {
        var ids = pendingReads.reads.map { $0.id }
        forEachExceptPendingReads { ids.append($0.id) }
        return ids.sorted()
    }

    /// The oldest confirmation round that carried a `VersionClaim` for a waiting operation. O(count).
    var oldestClaimRound: UInt64? {
        var oldest: UInt64?
        forEachExceptPendingReads { if $0.firstClaimRound != 0 { oldest = min(oldest ?? .max, $0.firstClaimRound) } }
        return oldest
    }

    /// Whether a waiting write may still find a key that has expired by `wallMilliseconds`, because a write evaluates
    /// expiry at its arrival time. O(keys of the waiting writes).
    /// - Parameter expiry: returns the expiry time of a key's newest record, or 0 if it has none.
    func mayRenewExpiredKey(at wallMilliseconds: UInt64, expiry: (Key) -> UInt64) -> Bool {
        var mayRenew = false
        forEachExceptPendingReads { waiting in
            guard !mayRenew, waiting.operation.isWrite, waiting.wallMilliseconds < wallMilliseconds else { return }
            let sinceArrival: ClosedRange<UInt64> = waiting.wallMilliseconds + 1...wallMilliseconds
            mayRenew = waiting.operation.keys.contains { sinceArrival.contains(expiry($0)) }
        }
        return mayRenew
    }

    private func forEachExceptPendingReads(_ body: (WaitingOperation) -> Void) {
        for queue in parked.values {
            for waiting in queue { body(waiting) }
        }
        for waiting in awaitingConfirmation[takenConfirmedCount...] { body(waiting) }
        for waiting in barriers { body(waiting) }
    }

    // MARK: - Waiting for a key

    /// The keys that have waiting operations, in ascending order.
    var parkedKeys: [Key] { parked.keys.sorted() }

    func hasParked(on key: Key) -> Bool { parkedCount != 0 && parked[key] != nil }

    mutating func park(_ waiting: WaitingOperation, on key: Key) {
        parked[key, default: []].append(waiting)
        parkedCount += 1
    }

    /// Takes all operations that wait for the key, in the order in which they were parked.
    mutating func takeParked(on key: Key) -> [WaitingOperation]? {
        guard parkedCount != 0, let queue = parked.removeValue(forKey: key) else { return nil }
        parkedCount -= queue.count
        return queue
    }

    /// Returns taken operations to the front of the key's queue.
    mutating func restore(_ queue: [WaitingOperation], on key: Key) {
        guard !queue.isEmpty else { return }
        parkedCount += queue.count
        if let later = parked.updateValue(queue, forKey: key) { parked[key]?.append(contentsOf: later) }
    }

    // MARK: - Waiting for a confirmation

    mutating func awaitConfirmation(_ waiting: WaitingOperation) { awaitingConfirmation.append(waiting) }

    /// Takes the first operation if it waits for `round` or an earlier round. Call again until the result is `nil`.
    mutating func takeConfirmed(upTo round: UInt64) -> WaitingOperation? {
        if takenConfirmedCount == awaitingConfirmation.count {
            awaitingConfirmation.removeAll(keepingCapacity: true)
            takenConfirmedCount = 0
        } else if awaitingConfirmation[takenConfirmedCount].round ?? 0 <= round {
            takenConfirmedCount += 1
            return awaitingConfirmation[takenConfirmedCount - 1]
        } else if takenConfirmedCount >= 1_024 {
            awaitingConfirmation.removeFirst(takenConfirmedCount)
            takenConfirmedCount = 0
        }
        return nil
    }

    // MARK: - Waiting for proposals

    /// Adds a pending read: an operation whose outcome is determined, but may be sent only once the proposals before it
    /// are chosen. Returns `false` if the pending reads have reached their memory limit.
    mutating func addPendingRead(_ read: PendingReads.Read) -> Bool { pendingReads.add(read) }

    /// Takes the next read that depends only on proposals before `sequence`.
    mutating func takePendingRead(before sequence: UInt64) -> PendingReads.Read? { pendingReads.take(before: sequence) }

    var hasBarriers: Bool { !barriers.isEmpty }

    mutating func addBarrier(_ waiting: WaitingOperation) { barriers.append(waiting) }

    /// Takes the barriers that are confirmed and depend only on proposals before `sequence`, and returns their IDs.
    mutating func takeBarriers(confirmedUpTo round: UInt64, before sequence: UInt64) -> [UInt64] {
        let completedIDs = barriers.prefix { $0.round ?? .max <= round && $0.lastSequence < sequence }.map(\.id)
        barriers.removeFirst(completedIDs.count)
        return completedIDs
    }

    // MARK: - All queues

    /// Removes these operations. Returns those that it found, sorted by ID, each with the key that it was parked on, if
    /// any.
    mutating func remove(_ ids: Set<UInt64>) -> [(id: UInt64, key: Key?)] {
        var removed = pendingReads.remove(ids).map { (id: $0, key: Key?.none) }
        func remaining(_ queue: ArraySlice<WaitingOperation>, on key: Key? = nil) -> [WaitingOperation] {
            for waiting in queue where ids.contains(waiting.id) { removed.append((waiting.id, key)) }
            return queue.filter { !ids.contains($0.id) }
        }
        (awaitingConfirmation, takenConfirmedCount) = (remaining(awaitingConfirmation[takenConfirmedCount...]), 0)
        barriers = remaining(barriers[...])
        for (key, queue) in parked where queue.contains(where: { ids.contains($0.id) }) {
            let left = remaining(queue[...], on: key)
            parked[key] = left.isEmpty ? nil : left
            parkedCount -= queue.count - left.count
        }
        return removed.sorted { $0.id < $1.id }
    }

    /// - Parameter unchosen: the sequence numbers from the first unchosen proposal to the last proposal.
    func checkInvariants(confirmation: ConfirmationRounds, unchosen: Range<UInt64>) -> [String] {
        if count == 0, parked.isEmpty { return [] }
        var check = Invariants()
        let ids = ids
        check.require(ids.count == count, else: "the waiting count is \(count) instead of \(ids.count)")
        var previous: UInt64?
        for id in ids {
            check.require(id != previous, else: "operation \(id) is queued twice")
            previous = id
        }
        for queue in parked.values { check.require(!queue.isEmpty, else: "a key has an empty queue") }
        func checkRound(of waiting: WaitingOperation) {
            check.require(
                confirmation.isScheduled(waiting.round ?? .max),
                else: "operation \(waiting.id) waits for a round that was not requested")
        }
        for waiting in awaitingConfirmation[takenConfirmedCount...] { checkRound(of: waiting) }
        for waiting in barriers { checkRound(of: waiting) }
        for read in pendingReads.reads {
            check.require(
                unchosen.contains(read.lastAwaitedSequence),
                else: "read \(read.id) does not wait for an unchosen proposal")
        }
        return check.violations
    }
}
