import KVProtocols

/// A leader's transactions: those in progress, and those left by earlier leaders. See rule 12 in
/// docs/maintainers/protocol.md. `Register` is the type of a transaction record.
struct Transactions: Sendable {
    /// A transaction whose writes are not all chosen.
    struct OpenTransaction: Sendable {
        let entry: Register.Entry
        /// The client's operation, which waits for the transaction record to be chosen.
        var operation: UInt64?
        /// The response for the client.
        let outcome: Outcome
        /// The sequence numbers of the transaction's writes among the leader's proposals.
        let writes: Range<UInt64>
        /// Whether a transaction record that lists this transaction has been sent.
        var isListed = false
        var isChosen = false
        var chosenWriteCount = 0
    }

    /// The leader's progress in resolving the transaction record left by earlier leaders.
    enum TakeoverState: Sendable {
        /// Too few members have reported their transaction records. The associated value has the reports so far, by
        /// member index. No key may be read or written.
        case awaitingReports([Int: Register?])
        /// The listed transactions may have been chosen. The leader is querying the records of their keys to find out.
        case resolving(Register)
        /// The inherited transactions are resolved, but this leader's own transaction record is not chosen yet.
        case resolved
        /// Nothing remains to be done for the transactions of earlier leaders.
        case complete
    }

    /// The key limit of a transaction record. Once this limit or `maximumBytes` is reached, further transactions wait.
    /// The key limit is below `MachineSettings.maximumWaiting`, so that capacity remains for other operations. A single
    /// transaction is always admitted.
    static let maximumKeys = 5_000
    /// The size limit of a transaction record. The size is limited because each transaction record repeats the
    /// unfinished transactions, and a full disk has little space for that.
    var maximumBytes = MachineSettings().maximumTransactionBytes

    var takeover = TakeoverState.awaitingReports([:])
    /// The keys of inherited transactions that a read quorum has yet to report, while `takeover` is `.resolving`.
    var unreportedKeys: Set<Key> = []
    /// For each key that a read quorum has reported so far, the newest record reported.
    var reportedRecords: [Key: Record] = [:]
    /// The open transactions, in the order of their writes. This is a slice, because they usually finish in that order.
    private(set) var open: ArraySlice<OpenTransaction> = []
    /// The total number of keys in `open`. It includes keys that are only read, because the next leader has to query
    /// those too.
    private var keyCount = 0
    private(set) var bytes = 0
    /// For each key, the number of unchosen or unresolved transactions that include it.
    private(set) var locks: [Key: Int] = [:]
    /// For each key, the newest write that has not been proposed to the members yet.
    var withheldWrites: [Key: Record] = [:]
    /// This leader's newest transaction record.
    var newestTransactionRecord: Register?
    /// This leader's newest transaction record that is on a write quorum.
    var chosenTransactionRecord: Register?
    /// Whether a transaction record is in flight.
    var isRecordInFlight = false
    /// The members whose transaction record is corrupt, or lists transactions that the other members may not know. This
    /// leader's next transaction record replaces the records of these members.
    var outdatedMembers: Electorate.Set = 0
    /// When the last transaction ended.
    var idleSince: UInt64 = 0

    var hasLocks: Bool { !locks.isEmpty || isAwaitingReports }

    var isAwaitingReports: Bool { if case .awaitingReports = takeover { true } else { false } }

    /// Whether this leader has resolved the transactions of earlier leaders.
    var areInheritedResolved: Bool {
        switch takeover {
        case .awaitingReports, .resolving: false
        case .resolved, .complete: true
        }
    }

    var isTakeoverComplete: Bool { if case .complete = takeover { true } else { false } }

    /// The keys of every transaction that a later leader may find in a transaction record. The tombstones of these keys
    /// must be kept, because a missing key would make a chosen transaction look as if it had never been chosen.
    /// O(keys).
    var referencedKeys: Set<Key> {
        var referenced: Set<Key> = []
        for entries in [
            open.map(\.entry), newestTransactionRecord?.entries ?? [], chosenTransactionRecord?.entries ?? [],
        ] {
            for entry in entries { referenced.formUnion(entry.expected.lazy.map(\.key)) }
        }
        return referenced
    }

    var isFull: Bool { keyCount >= Self.maximumKeys || bytes >= maximumBytes }

    mutating func add(_ transaction: OpenTransaction) {
        open.append(transaction)
        keyCount += transaction.entry.expected.count
        bytes += transaction.entry.bytes
    }

    /// Counts a chosen write. Returns whether it was the last one of its transaction, which is then removed.
    mutating func finishWrite(_ sequence: UInt64) -> Bool {
        var (index, end) = (open.startIndex, open.endIndex)
        while index < end {
            let middle = (index + end) / 2
            if open[middle].writes.upperBound <= sequence { index = middle + 1 } else { end = middle }
        }
        guard index < open.endIndex, open[index].writes.contains(sequence) else { return false }
        open[index].chosenWriteCount += 1
        guard open[index].chosenWriteCount == open[index].writes.count else { return false }
        let entry = (index == open.startIndex ? open.removeFirst() : open.remove(at: index)).entry
        // Copy the remaining transactions from time to time, because a slice keeps removed elements alive.
        if open.count <= open.startIndex { open = ArraySlice(Array(open)) }
        keyCount -= entry.expected.count
        bytes -= entry.bytes
        return true
    }

    mutating func markAllListed() {
        for index in open.indices { open[index].isListed = true }
    }

    mutating func markChosen(_ index: Int) {
        open[index].isChosen = true
        open[index].operation = nil
    }

    /// Detaches these client operations from their transactions, which then continue without responding to the clients.
    /// Returns the operations that were waiting for the transaction record.
    mutating func abandon(_ operations: Set<UInt64>) -> [UInt64] {
        var abandoned: [UInt64] = []
        for index in open.indices {
            guard let operation = open[index].operation, operations.contains(operation) else { continue }
            open[index].operation = nil
            abandoned.append(operation)
        }
        return abandoned
    }

    func isLocked(_ key: Key) -> Bool { hasLocks && (isAwaitingReports || locks[key] != nil) }

    mutating func lock(_ keys: some Sequence<Key>) {
        for key in keys { locks[key, default: 0] += 1 }
    }

    /// Releases one lock on each key, and returns the keys that are no longer locked.
    mutating func unlock(_ keys: some Sequence<Key>) -> [Key] {
        keys.filter { key in
            let remaining = (locks[key] ?? 1) - 1
            locks[key] = remaining > 0 ? remaining : nil
            return remaining <= 0
        }
    }

    func checkInvariants(proposals: Proposals) -> [String] {
        var check = Invariants()
        let last = newestTransactionRecord?.version.sequence ?? 0
        check.require(
            isRecordInFlight
                == (last >= proposals.firstUnchosen && last < proposals.nextSequence && !proposals.isChosen(last)),
            else: "the register and its proposal disagree on whether it is in flight")
        if open.isEmpty, locks.isEmpty, withheldWrites.isEmpty, keyCount == 0, bytes == 0 { return check.violations }
        var (openKeyCount, size, lockCount) = (0, 0, 0)
        for transaction in open {
            openKeyCount += transaction.entry.expected.count
            size += transaction.entry.bytes
            guard !transaction.isChosen else { continue }
            lockCount += transaction.entry.expected.count
            check.require(isRecordInFlight, else: "a transaction waits although no register is in flight")
            check.require(
                transaction.writes.allSatisfy {
                    proposals.retained.contains($0) && proposals[$0].transactionRole == .withheld
                },
                else: "a write was released before its transaction was chosen")
        }
        check.require(
            openKeyCount == keyCount && size == bytes, else: "the register's size does not match its transactions")
        check.require(
            !areInheritedResolved || locks.values.reduce(0, +) == lockCount,
            else: "the locks do not match the unchosen transactions")
        check.require(
            withheldWrites.keys.allSatisfy { locks[$0] != nil }, else: "the key of a withheld write is not locked")
        return check.violations
    }
}
