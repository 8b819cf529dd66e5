internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVProtocols

/// Changes a key's expiry by writing its value again with compare-and-swap, so that the change never undoes a
/// concurrent write or revives an expired key.
struct ExpiryChange {
    let node: any NodeService
    let key: Key
    let expiresAt: UInt64
    let condition: Condition

    /// Reads the key and writes it back with the new expiry, retrying if a concurrent write intervenes.
    /// - Parameter timeout: in milliseconds, for all attempts together.
    func run(timeout: Int, lease: MemoryLease) async -> OperationResult {
        let deadline = ContinuousClock.now + .milliseconds(timeout)
        func remainingMilliseconds() -> Int { max(1, Int((deadline - .now) / .milliseconds(1))) }
        repeat {
            defer { lease.forceResize(to: 0) }
            var result = await node.read(key, timeout: remainingMilliseconds()) { lease.reserveOrReject($0) }
            // Only the read has been attempted, so the change was certainly not applied.
            if case .unknown = result.outcome { result.outcome = .rejected(.timeout) }
            guard case .value(let record) = result.outcome, let value = record.value else { return result }
            guard condition.holds(for: record.version) else {
                return OperationResult(outcome: .conditionFailed(current: record.version), leader: result.leader)
            }
            result = await node.execute(
                .put(key, value: value, expiresAt: expiresAt, .version([record.version])),
                timeoutMilliseconds: remainingMilliseconds())
            guard case .conditionFailed = result.outcome else { return result }
        } while ContinuousClock.now < deadline
        return OperationResult(outcome: .rejected(.timeout), leader: nil)
    }
}
