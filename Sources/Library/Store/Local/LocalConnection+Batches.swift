import KVClient
import KVHTTP
import KVLimits
import KVNode
import KVNodeHTTP
import KVOperations
import KVProtocols
import KVService

/// Calls that carry several operations.
extension LocalConnection {
    /// A validated operation of a batch or a transaction.
    private struct ValidatedOperation: PreparedOperation {
        let key: String
        private let parsedKey: Key
        private let action: BatchOperation.Action
        private let keepsTTL: Bool
        private var ttlSeconds: Double?

        init(_ operation: BatchOperation) throws(StoreError) {
            key = operation.key
            parsedKey = try Arguments.validatedKey(operation.key)
            action = operation.action
            keepsTTL = operation.keepsTTL
            switch action {
            case .put(let value, let ttl):
                _ = try Arguments.validatedValue(value)
                ttlSeconds = try ttl.map(Arguments.ttlSeconds)
            case .increment(_, let ttl): ttlSeconds = try ttl.map(Arguments.ttlSeconds)
            case .get, .delete: break
            }
        }

        var isWrite: Bool { action != .get }

        var byteCount: Int {
            if case .put(let value, _) = action { parsedKey.bytes.count + value.count } else { parsedKey.bytes.count }
        }

        /// The operation, with its TTL measured from now.
        func operation(for service: KeyService) -> Operation {
            switch action {
            case .get: .get(parsedKey)
            case .delete: .delete(parsedKey, .none)
            case .put(let value, _):
                .put(
                    parsedKey, value: value,
                    expiresAt: keepsTTL ? Operation.keptExpiry : service.expiry(ttl: ttlSeconds),
                    .none)
            case .increment(let amount, _):
                .increment(parsedKey, by: amount, expiresAt: service.expiry(ttl: ttlSeconds))
            }
        }
    }

    func batch(_ operations: [BatchOperation]) async throws(StoreError) -> [BatchResult] {
        await BatchRunner(timeout: timeout, send: send).run(try operations.map(ValidatedOperation.init))
    }

    private func send(_ items: [ValidatedOperation], _ retryBudget: inout RetryBudget) async throws(StoreError)
        -> [BatchResult]
    {
        let isWrite = items.contains { $0.isWrite }
        return try await retrying(isWrite: isWrite, &retryBudget) { attempt throws(StoreError) in
            let operations = items.map { $0.operation(for: attempt.service) }
            let results: [BatchRun.Result] = try await attempt.listener.awaitCompletion(
                isWrite: isWrite, within: attempt.timeout
            ) {
                completion throws(ServiceError) in
                try attempt.service.startBatch(
                    operations, isOrdered: true, timeout: attempt.nodeTimeoutMilliseconds, as: Self.hostGrant,
                    lease: MemoryLease(attempt.service.responseBudget)
                ) { started in
                    switch started {
                    case .success(let run): run.takeResults { results, _ in completion(.success(results)) }
                    case .failure(let error): completion(.failure(error))
                    }
                }
            }
            return results.sorted { $0.index < $1.index }.map { index, result in
                result.map { BatchResult($0.outcome, of: operations[index]) }
                    ?? BatchResult(error: StoreError(StatusMapping.responseFullProblem, isWrite: false))
            }
        }
    }

    func transaction(
        if comparisons: [Comparison], then: [BatchOperation], else otherwise: [BatchOperation]
    ) async throws(StoreError) -> TransactionResult {
        let tests = try comparisons.map(Transaction.Test.init)
        let (then, otherwise) = (try then.map(ValidatedOperation.init), try otherwise.map(ValidatedOperation.init))
        let isWrite = (then + otherwise).contains { $0.isWrite }
        return try await retrying(isWrite: isWrite) { attempt throws(StoreError) in
            let transaction = Transaction(
                tests: tests, then: then.map { $0.operation(for: attempt.service) },
                otherwise: otherwise.map { $0.operation(for: attempt.service) })
            let outcome: Outcome = try await attempt.listener.awaitCompletion(isWrite: isWrite, within: attempt.timeout)
            {
                completion throws(ServiceError) in
                try attempt.service.transact(
                    transaction, timeout: attempt.nodeTimeoutMilliseconds, as: Self.hostGrant,
                    lease: MemoryLease(attempt.service.responseBudget), encodingExpansion: 1, completion: completion)
            }
            do throws(Problem) {
                let (comparisonsHeld, outcomes) = try StatusMapping.results(of: outcome, to: transaction)
                let results = zip(outcomes, comparisonsHeld ? transaction.then : transaction.otherwise)
                return TransactionResult(isCommitted: comparisonsHeld, results: results.map { BatchResult($0, of: $1) })
            } catch {
                throw StoreError(error, isWrite: isWrite, version: outcome.currentVersion)
            }
        }
    }
}

extension Transaction.Test {
    fileprivate init(_ comparison: Comparison) throws(StoreError) {
        let key = try Arguments.validatedKey(comparison.key)
        switch comparison.expectation {
        case .exists: self.init(key, .present)
        case .absent: self.init(key, .absent)
        case .version(let version): self.init(key, .version(version))
        case .value(let bytes): self.init(key, .value(bytes))
        }
    }
}
