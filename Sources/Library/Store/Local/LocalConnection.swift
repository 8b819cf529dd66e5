import KVClient
import KVLimits
import KVNode
import KVNodeHTTP
import KVOperations
import KVProtocols
import KVSecurity
import KVService

/// Connects a `StoreClient` to a cluster through the `KeyService` of a node in this process, without HTTP. This file
/// holds the single-key calls.
struct LocalConnection: StoreConnection {
    /// One attempt of a call.
    struct Attempt: Sendable {
        let listener: LocalListener
        let timeout: Duration

        var service: KeyService { listener.service }
        var nodeTimeoutMilliseconds: Int { RetryBudget.serverTimeoutMilliseconds(within: timeout) }
    }

    private struct CompletionReceiver: ResultReceiver {
        let completion: @Sendable (Result<Outcome, ServiceError>) -> Void

        /// Completes the call. The lease on the response's memory is dropped, because the host application owns the
        /// value from here on.
        func receive(_ operationResult: OperationResult, lease: MemoryLease?) {
            completion(.success(operationResult.outcome))
        }

        func receive(_ error: ServiceError) { completion(.failure(error)) }
    }

    /// The grant for in-process calls. It has admin permission, because the host application can read the node's files
    /// and keys anyway.
    static let hostGrant = Grant(name: "host", rights: .admin)

    let frontEnd: LocalFrontEnd
    let timeout: Duration

    var lockAndSessionCounter: LockAndSessionCounter? { frontEnd.lockAndSessionCounter }

    func with(timeout: Duration) -> LocalConnection { LocalConnection(frontEnd: frontEnd, timeout: timeout) }

    /// Retries `body` by the same rules as a remote call.
    func retrying<Value>(
        isWrite: Bool, _ body: (Attempt) async throws(StoreError) -> Value
    ) async throws(StoreError) -> Value {
        var retryBudget = RetryBudget(within: timeout)
        return try await retrying(isWrite: isWrite, &retryBudget, body)
    }

    func retrying<Value>(
        isWrite: Bool, _ retryBudget: inout RetryBudget, _ body: (Attempt) async throws(StoreError) -> Value
    ) async throws(StoreError) -> Value {
        try await retryBudget.run(isWrite: isWrite) { retryBudget throws(StoreError) in
            let listener = try frontEnd.requireListener(isWrite: isWrite)
            return try await body(
                Attempt(
                    listener: listener,
                    timeout: retryBudget.attemptTimeout(isWrite: isWrite, reservesFailoverTime: false))
            )
        }
    }

    /// Executes a single operation, with retries.
    /// - Parameter operation: creates the operation. It is called for each attempt, because a TTL is measured from the
    ///   time of the attempt.
    private func execute(isWrite: Bool, _ operation: (KeyService) -> Operation) async throws(StoreError) -> BatchResult
    {
        try await retrying(isWrite: isWrite) { attempt throws(StoreError) in
            let operation = operation(attempt.service)
            let outcome: Outcome = try await attempt.listener.awaitCompletion(isWrite: isWrite, within: attempt.timeout)
            {
                completion throws(ServiceError) in
                try attempt.service.submit(
                    operation, timeout: attempt.nodeTimeoutMilliseconds, as: Self.hostGrant,
                    to: CompletionReceiver(completion: completion))
            }
            let result = BatchResult(outcome, of: operation, isSingleCall: true)
            if let error = result.error { throw error }
            return result
        }
    }

    private func unwrapResultField<Value>(_ value: Value?) throws(StoreError) -> Value {
        guard let value else { throw StoreError(StatusMapping.unexpectedResultProblem, isWrite: true) }
        return value
    }

    func get(_ key: String) async throws(StoreError) -> Entry? {
        let key = try Arguments.validatedKey(key)
        return try await execute(isWrite: false) { _ in .get(key) }.entry
    }

    func put(
        _ key: String, _ value: [UInt8], _ lifetime: Lifetime, _ condition: StoreClient.Condition
    ) async throws(StoreError) -> Version {
        let (key, value) = (try Arguments.validatedKey(key), try Arguments.validatedValue(value))
        var (seconds, expiresAt): (Double?, UInt64?) = (nil, nil)
        switch lifetime {
        case .unlimited: break
        case .keepExisting: expiresAt = Operation.keptExpiry
        case .ttl(let ttl): seconds = try Arguments.ttlSeconds(ttl)
        case .until(let time): expiresAt = time
        }
        let result = try await execute(isWrite: true) {
            .put(key, value: value, expiresAt: expiresAt ?? $0.expiry(ttl: seconds), Condition(condition))
        }
        return try unwrapResultField(result.version)
    }

    func delete(_ key: String, _ condition: StoreClient.Condition) async throws(StoreError) {
        let key = try Arguments.validatedKey(key)
        _ = try await execute(isWrite: true) { _ in .delete(key, Condition(condition)) }
    }

    func increment(_ key: String, by amount: Int64, ttl: Duration?) async throws(StoreError) -> Int64 {
        let (seconds, key) = (try ttl.map(Arguments.ttlSeconds), try Arguments.validatedKey(key))
        let result = try await execute(isWrite: true) {
            .increment(key, by: amount, expiresAt: $0.expiry(ttl: seconds))
        }
        return try unwrapResultField(result.number)
    }

    func ttl(_ key: String) async throws(StoreError) -> Expiry? {
        let service: KeyService = try await retrying(isWrite: false) { $0.service }
        return try await get(key).map { Expiry(version: $0.version, until: $0.expiresAt, in: service) }
    }

    func clusterTime() async throws(StoreError) -> ClosedRange<UInt64>? {
        // A starting node has the cluster's time once it can serve a read.
        _ = try await get(String(decoding: Key.probePrefix, as: UTF8.self))
        let time: UInt64 = try await retrying(isWrite: false) { $0.service.clusterTime }
        return time...time + 1
    }

    func setTTL(
        _ key: String, _ ttl: Duration?, _ condition: StoreClient.Condition
    ) async throws(StoreError) -> Expiry? {
        let (key, seconds) = (try Arguments.validatedKey(key), try ttl.map(Arguments.ttlSeconds))
        return try await retrying(isWrite: true) { attempt throws(StoreError) in
            let expiresAt = attempt.service.expiry(ttl: seconds)
            let operationResult = try await attempt.listener.perform(isWrite: true, within: attempt.timeout) {
                service throws(ServiceError) in
                try await service.setExpiry(
                    of: key, to: expiresAt, Condition(condition), timeout: attempt.nodeTimeoutMilliseconds,
                    as: Self.hostGrant,
                    lease: MemoryLease(service.responseBudget))
            }
            let result = BatchResult(
                operationResult.outcome, of: .put(key, value: [], expiresAt: expiresAt, .none), isSingleCall: true)
            if let error = result.error { throw error }
            return result.version.map { Expiry(version: $0, until: expiresAt, in: attempt.service) }
        }
    }
}
