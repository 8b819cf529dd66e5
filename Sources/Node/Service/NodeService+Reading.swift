internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVProtocols

extension NodeService {
    /// Reads a key. `keep` runs as soon as the value arrives and can drop it, so that values do not pile up while their
    /// tasks wait to be resumed.
    func read<Kept: Sendable>(_ key: Key, timeout: Int, keep: @escaping @Sendable (Answer) -> Kept) async -> Kept {
        await withCheckedContinuation { continuation in
            submit(.get(key), timeoutMilliseconds: timeout) { continuation.resume(returning: keep($0)) }
        }
    }
}

extension MemoryLease {
    /// Reserves memory for the value of a get, or replaces the result with a rejection.
    func admit(_ answer: Answer) -> Answer {
        guard case .value = answer.outcome else { return answer }
        // The other fields are included, so that an admitted value is rarely rejected after it was encoded.
        return add(answer.outcome.valueBytes + 256)
            ? answer : Answer(outcome: .refused(.overloaded), leader: answer.leader)
    }
}
