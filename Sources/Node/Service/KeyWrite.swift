internal import KVNode
internal import KVOperations
internal import KVProtocols

/// Runs a single write that may need extra steps: a put that keeps the key's expiry, which is a read followed by a
/// compare-and-swap, or a traced write, which reports when each replica stored it.
struct KeyWrite {
    let node: any NodeService
    let operation: Operation
    /// Whether the value keeps the previous value's expiry.
    let keepsExpiry: Bool
    let isTraced: Bool
    /// The timeout in milliseconds.
    let timeout: Int

    func run() async -> (result: OperationResult, path: WritePath?) {
        guard keepsExpiry, case .put(let key, let value, _, let condition) = operation else {
            return await send(operation, timeout)
        }
        let deadline = ContinuousClock.now + .milliseconds(timeout)
        var remainingMilliseconds = timeout
        while remainingMilliseconds > 0 {
            let readResult = await node.read(key, timeout: remainingMilliseconds) { result -> OperationResult in
                // Only the version and the expiry are needed while the write is in flight.
                guard case .value(var record) = result.outcome else { return result }
                record.value = []
                return OperationResult(outcome: .value(record), leader: result.leader)
            }
            let (current, expiresAt): (Version?, UInt64)
            switch readResult.outcome {
            case .value(let record): (current, expiresAt) = (record.version, record.expiresAt)
            case .absent: (current, expiresAt) = (nil, 0)
            default: return (readResult, nil)
            }
            guard condition.holds(for: current) else {
                return (OperationResult(outcome: .conditionFailed(current: current), leader: readResult.leader), nil)
            }
            let ifUnchanged = current.map { Condition.version([$0]) } ?? .absent
            let writeResult = await send(
                .put(key, value: value, expiresAt: expiresAt, ifUnchanged), remainingMilliseconds)
            guard case .conditionFailed = writeResult.result.outcome else { return writeResult }
            // A concurrent write changed the key, and possibly its expiry, so retry.
            remainingMilliseconds = Int((deadline - .now) / .milliseconds(1))
        }
        return (OperationResult(outcome: .rejected(.timeout), leader: nil), nil)
    }

    private func send(_ operation: Operation, _ timeout: Int) async -> (result: OperationResult, path: WritePath?) {
        guard isTraced else { return (await node.execute(operation, timeoutMilliseconds: timeout), nil) }
        return await node.trace(operation, timeoutMilliseconds: timeout)
    }
}
