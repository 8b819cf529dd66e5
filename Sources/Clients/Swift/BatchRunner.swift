/// An operation of a batch, in the form in which a connection sends it.
package protocol PreparedOperation: Sendable {
    var key: String { get }
    var isWrite: Bool { get }
    /// The operation's size in a request, in bytes.
    var byteCount: Int { get }
}

/// Divides a batch into requests, and retries the operations that were not applied.
package struct BatchRunner<Item: PreparedOperation> {
    /// Sends one request, and returns a result for each item.
    package typealias Sender = ([Item], inout RetryBudget) async throws(StoreError) -> [BatchResult]

    /// The size limits of one request. By default, a node's own limit is 3 MiB or more.
    private let limits = (operations: 1_000, bytes: 2 << 20)
    private let timeout: Duration
    private let send: Sender

    /// Creates a runner that sends its requests with `send`.
    /// - Parameter timeout: the time allowed for each request together with its retries.
    package init(timeout: Duration, send: @escaping Sender) {
        self.timeout = timeout
        self.send = send
    }

    package func run(_ items: [Item]) async -> [BatchResult] {
        var results: [BatchResult] = []
        while results.count < items.count {
            results += await runWithRetries(itemsForNextRequest(of: items[results.count...]))
        }
        return results
    }

    /// The leading items that fit into one request, and always at least one item.
    private func itemsForNextRequest(of items: ArraySlice<Item>) -> [Item] {
        var size = 0
        let fittingItems = items.prefix(limits.operations).prefix { item in
            size += item.byteCount
            return size <= limits.bytes
        }
        return Array(fittingItems.isEmpty ? items.prefix(1) : fittingItems)
    }

    /// Runs the items, and retries those that were not applied while there is time.
    private func runWithRetries(_ items: [Item]) async -> [BatchResult] {
        var results = [BatchResult](repeating: BatchResult(), count: items.count)
        var pending = Array(items.indices)
        var retryBudget = RetryBudget(within: timeout)
        while !pending.isEmpty {
            let sent = pending.map { items[$0] }
            let received: [BatchResult]
            do { received = try await send(sent, &retryBudget) } catch {
                received = sent.map { Self.failureResult($0, error) }
            }
            for (index, result) in zip(pending, received) { results[index] = result }
            pending = Self.retryableIndices(pending, items, results)
            if received.contains(where: { $0.error?.code == Reply.batchFullCode }) {
                // The server ended the batch early because the response reached its size limit. This counts as
                // progress, and the next request sends the remaining operations.
                retryBudget.restartTimeout()
            } else if !pending.isEmpty, !(await retryBudget.backoff()) {
                break
            }
        }
        return results
    }

    /// The indices of the operations that were not applied, and can be retried without reordering the operations on any
    /// key.
    /// - Parameter tried: indices of `items`, in order.
    private static func retryableIndices(_ tried: [Int], _ items: [Item], _ results: [BatchResult]) -> [Int] {
        var retries: [Int] = []
        var keysWithFinalResult: Set<[UInt8]> = []
        for index in tried.reversed() {
            let key = Array(items[index].key.utf8)
            if results[index].error?.isRetryable == true, !keysWithFinalResult.contains(key) {
                retries.append(index)
            } else {
                keysWithFinalResult.insert(key)
            }
        }
        return retries.reversed()
    }

    /// The result of an operation whose whole request failed.
    private static func failureResult(_ item: Item, _ error: StoreError) -> BatchResult {
        var error = error
        if !item.isWrite {
            if [.notApplied, .outcomeUnknown].contains(error.kind) { error.kind = .unavailable }
            error.mayHaveHappened = false
        }
        return BatchResult(error: error)
    }
}
