internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVProtocols

/// Runs the operations of one session request concurrently, each as a read and a compare-and-swap, under one deadline.
struct SessionRun: Sendable {
    let node: any NodeService
    /// The expiry time for puts and renewals, in milliseconds since 1970.
    let expiresAt: UInt64
    let deadline: ContinuousClock.Instant
    let lease: MemoryLease
    let pacer: SessionPacer

    private var remainingMilliseconds: Int { max(1, Int((deadline - .now) / .milliseconds(1))) }
    private var timedOutResult: SessionResult { .failed(OperationResult(outcome: .rejected(.timeout), leader: nil)) }

    /// Runs the operations, and returns their results in the same order. In the task group, a `nil` result is a timer
    /// tick, which starts as many operations as `pacer` allows. Any other result starts one more operation.
    func run(_ operations: [SessionOperation]) async -> [SessionResult] {
        await withTaskGroup(of: (index: Int, result: SessionResult)?.self) { tasks in
            var results = [SessionResult](repeating: timedOutResult, count: operations.count)
            var unstarted: Range<Int> = operations.indices
            var isStalled: Bool = true
            tasks.addTask { nil }
            while let finished = await tasks.next() {
                if let finished {
                    results[finished.index] = finished.result
                    pacer.didFinishOperation()
                }
                for _ in 0..<(finished == nil ? pacer.operationsPerTick(isStalled: isStalled) : 1) {
                    guard let index = unstarted.popFirst() else { break }
                    pacer.willStartOperation()
                    tasks.addTask { (index, await run(operations[index])) }
                }
                isStalled = finished == nil
                guard finished == nil, !unstarted.isEmpty else { continue }
                tasks.addTask {
                    // Cancellation only ends the wait early.
                    try? await Task.sleep(for: SessionPacer.tickInterval)
                    return nil
                }
            }
            return results
        }
    }

    private func run(_ operation: SessionOperation) async -> SessionResult {
        while ContinuousClock.now < deadline {
            if let result = await attempt(operation) { return result }
        }
        return timedOutResult
    }

    /// Runs the operation once. Returns `nil` if the key's version changed between the read and the write.
    private func attempt(_ operation: SessionOperation) async -> SessionResult? {
        switch operation {
        case .put(let key, let value, let condition):
            let result: OperationResult = await node.execute(
                .put(key, value: value, expiresAt: expiresAt, condition), timeoutMilliseconds: remainingMilliseconds)
            guard case .written(let version, _, _, _) = result.outcome else { return .failed(result) }
            return .stored(SessionReceipt(value: value, expiresAt: expiresAt), version)
        case .renew(let key, let receipt):
            return await withRecord(key, matching: receipt) { value, version in
                let renewed: SessionReceipt = receipt.renewed(until: expiresAt)
                guard renewed != receipt else { return .stored(receipt, version) }
                return await write(.put(key, value: value, expiresAt: renewed.expiresAt, .renewal(version))) {
                    .stored(renewed, $0)
                }
            }
        case .delete(let key, let receipt):
            return await withRecord(key, matching: receipt) { _, version in
                await write(.delete(key, .version([version]))) { _ in .deleted }
            }
        }
    }

    /// Reads the key, and calls `body` with its value and version if the stored record is the one that `receipt`
    /// identifies. Otherwise returns the reason for the failure.
    private func withRecord(
        _ key: Key, matching receipt: SessionReceipt, _ body: ([UInt8], Version) async -> SessionResult?
    ) async -> SessionResult? {
        let result: OperationResult = await node.read(key, timeout: remainingMilliseconds) { result in
            guard case .value(let record) = result.outcome,
                result.outcome.valueBytes > ServiceLimits.maximumSessionValueBytes
            else { return lease.reserveOrReject(result) }
            return OperationResult(outcome: .conditionFailed(current: record.version), leader: result.leader)
        }
        // Only the read has been attempted, so the operation was certainly not applied.
        if case .unknown = result.outcome { return timedOutResult }
        guard case .value(let record) = result.outcome, let value = record.value else { return .failed(result) }
        let currentReceipt = SessionReceipt(value: value, expiresAt: record.expiresAt)
        if currentReceipt == receipt { return await body(value, record.version) }
        if currentReceipt.mayBeRenewal(of: receipt) { return .outdated(currentReceipt) }
        return .failed(OperationResult(outcome: .conditionFailed(current: record.version), leader: result.leader))
    }

    /// Runs a write. Returns `nil` if its condition failed, so that the caller retries.
    private func write(_ operation: Operation, onSuccess: (Version) -> SessionResult) async -> SessionResult? {
        let result: OperationResult = await node.execute(operation, timeoutMilliseconds: remainingMilliseconds)
        switch result.outcome {
        case .written(let version, _, _, _): return onSuccess(version)
        case .conditionFailed: return nil
        default: return .failed(result)
        }
    }
}
