internal import KVLimits
package import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVSystem
internal import Synchronization

/// Runs the operations of one batch concurrently under one deadline, without a task for each operation. Thread-safe,
/// but supports only one consumer.
package final class BatchRun: Sendable {
    /// An operation's index and result. `result` is `nil` for a get whose value no longer fits into the response.
    package typealias Result = (index: Int, result: OperationResult?)

    package typealias Consumer = @Sendable (_ results: [Result], _ isLast: Bool) -> Void

    /// The maximum number of operations in flight. It is exceeded only if none of them finishes for `stallTimeout`.
    static let window: Int = 64
    /// After this time without a result, another `window` of operations starts, so that an unavailable partition cannot
    /// hold up the other keys.
    private static let stallTimeout: Duration = .milliseconds(100)

    private struct State {
        /// The indexes of the operations that are waiting for a place in the window, but not for an earlier operation
        /// on the same key.
        var unstarted: ArraySlice<Int>
        /// The indexes of the operations that have a place in the window and are about to be submitted.
        var ready: [Int] = []
        var isSubmitting: Bool = false
        var unfinishedCount: Int
        var results: [Result] = []
        var valueBytes: Int = 0
        var isResponseFull: Bool = false
        var deliversEarly: Bool = false
        var consumer: Consumer?

        var canDeliver: Bool { unfinishedCount == 0 || deliversEarly && !results.isEmpty }

        /// Counts a value against the response's limit, and returns whether it fits. The first value always fits.
        mutating func admit(valueOf bytes: Int) -> Bool {
            let fits: Bool =
                !isResponseFull && (valueBytes == 0 || valueBytes + bytes <= ServiceLimits.maximumResponseValueBytes)
            if fits { valueBytes += bytes }
            isResponseFull = !fits || valueBytes >= ServiceLimits.maximumResponseValueBytes
            return fits
        }
    }

    private let node: any NodeService
    private let operations: [Operation]
    /// For each operation, the index of the next operation on the same key. Empty if the order does not matter.
    private let successors: [Int?]
    private let deadline: BatchDeadline
    private let lease: MemoryLease?
    private let onResult: ReadOnlyBatchLimiter.Release?
    private let state: Mutex<State>

    /// Starts the operations.
    /// - Parameters:
    ///   - isOrdered: whether operations on the same key run one after another.
    ///   - window: the maximum number of operations in flight.
    ///   - lease: for the values of gets; `nil` if there are none.
    ///   - onResult: called after each operation, with `true` if it was the last to finish. If it is set, as for a
    ///     read-only token, the batch never has more than one window of operations in flight.
    init(
        _ operations: [Operation], on node: any NodeService, isOrdered: Bool, window: Int,
        deadline: BatchDeadline, lease: MemoryLease?, onResult: ReadOnlyBatchLimiter.Release?
    ) {
        self.node = node
        self.operations = operations
        self.deadline = deadline
        self.lease = lease
        self.onResult = onResult
        let (chainHeads, successors) = isOrdered ? Self.chains(of: operations) : (Array(operations.indices), [])
        self.successors = successors
        state = Mutex(
            State(
                unstarted: chainHeads.dropFirst(window), ready: Array(chainHeads.prefix(window)),
                unfinishedCount: operations.count)
        )
        submitReady()
        // A window below the default size is never widened, because it bounds the memory for very large values.
        if chainHeads.count > window, window == Self.window, onResult == nil { widenWhenStalled() }
    }

    private func widenWhenStalled() {
        Task { [weak self, count = operations.count] in
            var unfinishedCount: Int? = count
            while let before = unfinishedCount {
                try await Task.sleep(for: Self.stallTimeout)
                unfinishedCount = self?.widen(ifUnfinished: before)
            }
        }
    }

    /// Starts another window of operations if the batch has stalled, that is, if the number of unfinished operations is
    /// still `count`.
    /// - Returns: the number of unfinished operations; `nil` once all windows have started.
    private func widen(ifUnfinished count: Int) -> Int? {
        defer { submitReady() }
        return state.locked { state in
            if state.unfinishedCount == count {
                state.ready += state.unstarted.prefix(Self.window)
                state.unstarted = state.unstarted.dropFirst(Self.window)
            }
            return state.unstarted.isEmpty ? nil : state.unfinishedCount
        }
    }

    /// Links the operations on each key into a chain. Returns the index of each chain's first operation, and each
    /// operation's successor.
    private static func chains(of operations: [Operation]) -> (firsts: [Int], successors: [Int?]) {
        var (chainHeads, successors): ([Int], [Int?]) = ([], Array(repeating: nil, count: operations.count))
        chainHeads.reserveCapacity(operations.count)
        var last: [Key: Int] = Dictionary(minimumCapacity: operations.count)
        for (index, operation) in operations.enumerated() {
            if let key = operation.key, let previous = last.updateValue(index, forKey: key) {
                successors[previous] = index
            } else {
                chainHeads.append(index)
            }
        }
        return (chainHeads, successors)
    }

    /// Delivers the new results when all operations have finished or, after `stopHoldingResults`, as soon as any result
    /// is available.
    /// - Parameter consumer: called once, on any thread. It must not block.
    package func takeResults(_ consumer: @escaping Consumer) { update { $0.consumer = consumer } }

    /// Stops holding results back for the slowest operation.
    package func stopHoldingResults() { update { $0.deliversEarly = true } }

    private func update(_ change: (inout State) -> Void) {
        let delivery: (consumer: Consumer, results: [Result], isLast: Bool)? = state.locked { state in
            change(&state)
            guard state.canDeliver, let consumer = state.consumer.take() else { return nil }
            return (consumer, exchange(&state.results, with: []), state.unfinishedCount == 0)
        }
        if let delivery { delivery.consumer(delivery.results, delivery.isLast) }
    }

    /// Submits the operations that are ready. Only one caller at a time runs this loop, because an operation may finish
    /// before `submit` returns.
    private func submitReady() {
        guard state.locked({ !$0.ready.isEmpty && !exchange(&$0.isSubmitting, with: true) }) else { return }
        while true {
            let (ready, isResponseFull): ([Int], Bool) = state.locked { state in
                state.isSubmitting = !state.ready.isEmpty
                return (exchange(&state.ready, with: []), state.isResponseFull)
            }
            guard !ready.isEmpty else { return }
            var started: [(id: Int, operation: Operation)] = []
            started.reserveCapacity(ready.count)
            let timeout: Int? = deadline.operationTimeoutMilliseconds(at: .now)
            for index in ready {
                if isResponseFull, !operations[index].isWrite {
                    finish(index, nil)
                } else if timeout == nil {
                    finish(index, OperationResult(outcome: .rejected(.timeout), leader: nil))
                } else {
                    started.append((index, operations[index]))
                }
            }
            guard let timeout, !started.isEmpty else { continue }
            node.submit(started, timeoutMilliseconds: timeout) { self.finish($0, $1) }
        }
    }

    private func finish(_ index: Int, _ result: OperationResult?) {
        var hasReady: Bool = false
        update { state in
            var kept: OperationResult? = result
            if let result, !operations[index].isWrite, case .value = result.outcome {
                kept = state.admit(valueOf: result.outcome.valueBytes) ? lease?.reserveOrReject(result) : nil
            }
            if state.results.isEmpty { state.results.reserveCapacity(min(state.unfinishedCount, Self.window)) }
            state.results.append((index, kept))
            state.unfinishedCount -= 1
            if let next = (successors.isEmpty ? nil : successors[index]) ?? state.unstarted.popFirst() {
                state.ready.append(next)
            }
            hasReady = !state.ready.isEmpty
            onResult?(state.unfinishedCount == 0)
        }
        if hasReady { submitReady() }
    }
}
