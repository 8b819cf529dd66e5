internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVProtocols

/// Submits a transaction in such a way that the values it returns fit the server's memory budget for responses.
///
/// A response cannot be rejected once its writes are committed, and reserving the worst case for every transaction
/// would allow only a few at a time. So a transaction that both reads and writes starts with a small limit on the bytes
/// that it may read. If it exceeds the limit, the leader rejects it without applying anything, and the transaction is
/// resubmitted with a larger limit and reservation.
struct TransactionRun: Sendable {
    /// The read limits of successive attempts, in bytes. The attempt after these has no limit and reserves the worst
    /// case.
    private static let readLimits: [UInt32] = [8 << 10, 128 << 10, 1 << 20]

    let node: any NodeService
    let transaction: Transaction
    let valueLimits: ValueLimits
    let lease: MemoryLease
    /// The worst-case ratio of a value's encoded length to its raw length.
    let encodingExpansion: Int
    let completion: @Sendable (Result<Outcome, ServiceError>) -> Void

    /// Submits the transaction. `completion` receives the outcome.
    /// - Parameter timeout: in milliseconds, for all attempts together.
    func start(timeout: Int) {
        let operation = Operation.transaction(transaction)
        let isWrite = operation.isWrite
        if isWrite, !(transaction.then.allSatisfy(\.isWrite) && transaction.otherwise.allSatisfy(\.isWrite)) {
            return attempt(Self.readLimits[...], timeout: timeout)
        }
        node.submit(operation, timeoutMilliseconds: timeout) { result in
            finish(
                isWrite || lease.reserveMore(result.outcome.valueBytes) ? result.outcome : .rejected(.overloaded))
        }
    }

    private func finish(_ outcome: Outcome) { completion(.success(outcome)) }

    private func attempt(_ limits: ArraySlice<UInt32>, timeout: Int) {
        let bytes =
            limits.first.map { Int($0) }
            ?? max(Transaction.maximumReadBytes, valueLimits.limit(forAnyOf: transaction.keys))
        lease.forceResize(to: 0)
        guard lease.reserveMore(bytes * encodingExpansion) else { return finish(.rejected(.overloaded)) }
        var limited = transaction
        limited.readLimit = limits.first
        let startedAt = ContinuousClock.now
        node.submit(.transaction(limited), timeoutMilliseconds: timeout) { result in
            guard case .rejected(.tooLarge) = result.outcome, !limits.isEmpty else { return finish(result.outcome) }
            let remainingMilliseconds = timeout - Int((ContinuousClock.now - startedAt) / .milliseconds(1))
            guard remainingMilliseconds > 0 else { return finish(.rejected(.timeout)) }
            attempt(limits.dropFirst(), timeout: remainingMilliseconds)
        }
    }
}
