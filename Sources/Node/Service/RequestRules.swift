internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVSecurity

/// Checks requests against permissions and limits, in that order.
final class RequestRules: Sendable {
    /// How far the clock may step back between computing an expiry and checking it, in milliseconds.
    private static let clockToleranceMilliseconds: UInt64 = 3_600_000
    /// The maximum TTL of a key that `kv status --probe` writes, in milliseconds. Backups omit those keys, so no
    /// long-lived data may be stored under their prefix.
    private static let maximumProbeTTLMilliseconds: UInt64 = 200_000
    private static let reservedPrefixError = ServiceError(
        .badParameter, "the key's prefix is reserved for `kv status --probe`; use another key")

    let valueLimits: ValueLimits
    let sampler: RequestSampler
    let internalRecords: InternalRecordRule
    private let node: any NodeService

    init(node: any NodeService, maximumRedisValueLength: Int, sampler: RequestSampler) {
        self.sampler = sampler
        self.node = node
        internalRecords = InternalRecordRule(node: node)
        valueLimits = ValueLimits(ordinary: node.maximumValueLength, redis: maximumRedisValueLength)
    }

    /// Checks that the grant allows the access, and then counts the access for `kv top`.
    /// - Parameter bytes: a key or, with `isPrefix`, a prefix of keys.
    func authorize(_ bytes: [UInt8], isPrefix: Bool = false, isWrite: Bool = false, _ grant: Grant) throws(ServiceError)
    {
        do throws(PermissionError) {
            if isWrite { try grant.require(.write) }
            try grant.require(covering: bytes)
        } catch {
            throw ServiceError(.forbidden, error.message)
        }
        sampler.record(
            .init(bytes, isPrefix ? .prefix : .key, isWrite: isWrite, token: grant.name, address: grant.address))
    }

    func check(_ operation: Operation, timeout: Int, _ grant: Grant) throws(ServiceError) {
        try authorize(operation, grant)
        try require(timeout, in: ServiceLimits.timeoutRange, "the timeout in milliseconds")
        try checkLimits(operation)
        sampler.interactiveLoad.record()
    }

    func check(batch: [Operation], timeout: Int, _ grant: Grant) throws(ServiceError) {
        for operation in batch { try authorize(operation, grant) }
        try require(timeout, in: ServiceLimits.timeoutRange, "the timeout in milliseconds")
        try require(batch.count, in: 0...ServiceLimits.maximumBatchOperations, "the number of operations in a batch")
        for operation in batch { try checkLimits(operation) }
    }

    func check(session: [SessionOperation], ttl: Double, timeout: Int, _ grant: Grant) throws(ServiceError) {
        try check(batch: session.map(\.standInPut), timeout: timeout, grant)
        guard ServiceLimits.sessionTTLRange.contains(ttl) else {
            throw ServiceError(.badParameter, "the ttl of a session must be from 1 second to 100 years")
        }
        var keys: Set<Key> = []
        for operation in session where !keys.insert(operation.key).inserted {
            throw ServiceError(.duplicateKey, "the key \"\(operation.key)\" appears twice; use one operation per key")
        }
        for case .put(_, let value, _) in session where value.count > ServiceLimits.maximumSessionValueBytes {
            throw ServiceError(
                .valueTooLarge,
                "the value is too large: it has \(value.count) bytes, and the limit in a session is "
                    + "\(ServiceLimits.maximumSessionValueBytes)")
        }
    }

    /// Checks a transaction, including both branches, regardless of which one will run.
    func check(transaction: Transaction, timeout: Int, _ grant: Grant) throws(ServiceError) {
        let operations = transaction.then + transaction.otherwise
        for test in transaction.tests { try authorize(test.key.bytes, grant) }
        for operation in operations { try authorize(operation, grant) }
        try require(timeout, in: ServiceLimits.timeoutRange, "the timeout in milliseconds")
        try require(
            max(transaction.tests.count, transaction.then.count, transaction.otherwise.count),
            in: 0...ServiceLimits.maximumTransactionOperations, "the length of each list in a transaction")
        try checkBranch(transaction.then)
        try checkBranch(transaction.otherwise)
        try requireOneSlot(transaction.keys)
        var bytes = 0
        for case .put(_, let value, _, _) in operations { bytes += value.count }
        for test in transaction.tests { if case .value(let value) = test.expectation { bytes += value.count } }
        guard bytes <= ServiceLimits.maximumTransactionValueBytes else {
            throw ServiceError(
                .transactionTooLarge,
                "the transaction is too large: its values total \(bytes) bytes, and the limit is "
                    + "\(ServiceLimits.maximumTransactionValueBytes)")
        }
        for operation in operations { try checkLimits(operation) }
        sampler.interactiveLoad.record()
    }

    func check(prefix: [UInt8], isWrite: Bool, timeout: Int, _ grant: Grant) throws(ServiceError) {
        try authorize(prefix, isPrefix: true, isWrite: isWrite, grant)
        try require(timeout, in: ServiceLimits.timeoutRange, "the timeout in milliseconds")
        // A partial character would match keys that the client cannot have meant.
        guard isUTF8(prefix) else { throw ServiceError(.badParameter, "the prefix is not valid UTF-8") }
    }

    func check(listing: ListingQuery, _ grant: Grant) throws(ServiceError) {
        try authorize(listing.prefix, isPrefix: true, grant)
        try require(listing.limit, in: ServiceLimits.pageSizeRange, "the limit of a listing")
        if let delimiter = listing.delimiter {
            try require(delimiter.count, in: ServiceLimits.delimiterLengthRange, "the delimiter's length in bytes")
            guard isUTF8(delimiter) else { throw ServiceError(.badParameter, "the delimiter is not valid UTF-8") }
        }
        guard let preview = listing.previewBytes else { return }
        try require(preview, in: ServiceLimits.previewLengthRange, "the preview's length in bytes")
        guard listing.includesValues else {
            throw ServiceError(.badParameter, "preview cannot be combined with values=false; remove one of them")
        }
    }

    private func authorize(_ operation: Operation, _ grant: Grant) throws(ServiceError) {
        switch operation {
        case .get(let key): try authorize(key.bytes, grant)
        case .put(let key, _, _, _), .delete(let key, _), .increment(let key, _, _):
            try authorize(key.bytes, isWrite: true, grant)
            try internalRecords.checkName(of: key, grant)
        case .transaction, .barrier:
            throw ServiceError(.badParameter, "the operation must be a get, put, delete or increment")
        }
    }

    private func checkLimits(_ operation: Operation) throws(ServiceError) {
        switch operation {
        case .put(let key, let value, let expiresAt, _):
            let limit: Int = valueLimits.limit(for: key.bytes)
            guard value.count <= limit else {
                throw ServiceError(
                    .valueTooLarge,
                    "the value is too large: it has \(value.count) bytes, and the limit is \(limit)")
            }
            if key.isProbe, expiresAt == 0 || expiresAt > node.clusterTime + Self.maximumProbeTTLMilliseconds {
                throw Self.reservedPrefixError
            }
            if expiresAt != 0, expiresAt != Operation.keptExpiry { try checkExpiry(expiresAt) }
        case .increment(let key, _, _) where key.isProbe: throw Self.reservedPrefixError
        case .increment(_, _, let expiresAt) where expiresAt != 0:
            try checkExpiry(expiresAt)
        case .get, .delete, .increment, .transaction, .barrier: break
        }
    }

    private func checkExpiry(_ expiresAt: UInt64) throws(ServiceError) {
        guard expiresAt > node.clusterTime + UInt64(ServiceLimits.maximumTTL) * 1_000 + Self.clockToleranceMilliseconds
        else {
            return
        }
        throw ServiceError(.badParameter, "the ttl must be at most 100 years, and so must the time until expires_at")
    }

    private func checkBranch(_ operations: [Operation]) throws(ServiceError) {
        var (read, written): (Set<Key>, Set<Key>) = ([], [])
        for operation in operations {
            switch operation {
            case .put(_, _, _, let condition) where condition != .none,
                .delete(_, let condition) where condition != .none:
                throw ServiceError(.badParameter, "a write in a transaction cannot have a condition; use a comparison")
            default: break
            }
            guard let key = operation.key else { continue }
            if (operation.isWrite ? written.insert(key) : read.insert(key)).inserted { continue }
            throw ServiceError(
                .duplicateKey,
                "the key \"\(key)\" appears twice in one branch of the transaction; its operations take effect "
                    + "atomically, so use at most one get and one write per key")
        }
    }

    private func requireOneSlot(_ keys: [Key]) throws(ServiceError) {
        // With several partitions, keys in different slots are rejected even if they share a partition by chance.
        // Otherwise applications would fail at random.
        guard !node.hasOnePartition else { return }
        guard let first = keys.first, let other = keys.first(where: { Slot(of: $0) != Slot(of: first) }) else { return }
        throw ServiceError(
            .differentSlots,
            "\"\(first)\" and \"\(other)\" hash to different slots, which may be on different nodes; give all keys of "
                + "a transaction the same hash tag, as in \"{cart7}items\" and \"{cart7}total\", or use a cluster "
                + "with one partition")
    }

    private func require(_ number: Int, in range: ClosedRange<Int>, _ name: StaticString) throws(ServiceError) {
        guard !range.contains(number) else { return }
        throw ServiceError(.badParameter, "\(name) must be from \(range.lowerBound) to \(range.upperBound)")
    }
}
