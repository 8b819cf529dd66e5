internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVProtocols

extension NodeService {
    /// Reads a key, and returns the result of `transform`. That closure runs as soon as the value arrives and can drop
    /// the value, so that values do not pile up while their tasks wait to be resumed.
    func read<Transformed: Sendable>(
        _ key: Key, timeout: Int, transform: @escaping @Sendable (OperationResult) -> Transformed
    ) async
        -> Transformed
    {
        await withCheckedContinuation { continuation in
            submit(.get(key), timeoutMilliseconds: timeout) { continuation.resume(returning: transform($0)) }
        }
    }
}

extension MemoryLease {
    /// Reserves memory for the value of a get, and returns the result. Returns an `.overloaded` rejection instead if
    /// the memory is not available.
    func reserveOrReject(_ result: OperationResult) -> OperationResult {
        guard case .value = result.outcome else { return result }
        // The reservation includes the response's other fields, so that an admitted value is rarely rejected after it
        // was encoded.
        return reserveMore(result.outcome.valueBytes + 256)
            ? result : OperationResult(outcome: .rejected(.overloaded), leader: result.leader)
    }
}
