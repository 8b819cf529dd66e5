/// An operation of a batch, in the form in which a connection sends it.
package protocol BatchPart: Sendable {
    var key: String { get }
    var isWrite: Bool { get }
    /// The operation's size in a request, in bytes.
    var length: Int { get }
}

/// Divides a batch into requests, and retries the operations that were not applied.
package struct BatchRunner<Item: BatchPart> {
    /// Sends one request, and returns a result for each item.
    package typealias Sender = ([Item], inout Attempts) async throws(StoreError) -> [BatchResult]

    /// The size limits of one request. Nodes accept requests of at least 3 MiB by default.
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
            results += await complete(part(of: items[results.count...]))
        }
        return results
    }

    /// The leading items that fit into one request, and always at least one item.
    private func part(of items: ArraySlice<Item>) -> [Item] {
        var size = 0
        let part = items.prefix(limits.operations).prefix { item in
            size += item.length
            return size <= limits.bytes
        }
        return Array(part.isEmpty ? items.prefix(1) : part)
    }

    /// Runs the items, and retries those that were not applied while there is time.
    private func complete(_ items: [Item]) async -> [BatchResult] {
        var results = [BatchResult](repeating: BatchResult(), count: items.count)
        var pending = Array(items.indices)
        var attempts = Attempts(within: timeout)
        while !pending.isEmpty {
            let sent = pending.map { items[$0] }
            let found: [BatchResult]
            do { found = try await send(sent, &attempts) } catch { found = sent.map { Self.failed($0, error) } }
            for (index, result) in zip(pending, found) { results[index] = result }
            pending = Self.retryableIndices(pending, items, results)
            if found.contains(where: { $0.error?.code == Reply.batchFullCode }) {
                // The response reached its size limit, which counts as progress. The next request sends the remaining
                // operations.
                attempts.restartTimeout()
            } else if !pending.isEmpty, !(await attempts.backoff()) {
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
        var settled: Set<[UInt8]> = []
        for index in tried.reversed() {
            let key = Array(items[index].key.utf8)
            if results[index].error?.isRetryable == true, !settled.contains(key) {
                retries.append(index)
            } else {
                settled.insert(key)
            }
        }
        return retries.reversed()
    }

    /// The result of an operation whose whole request failed.
    private static func failed(_ item: Item, _ error: StoreError) -> BatchResult {
        var error = error
        if !item.isWrite {
            if [.notApplied, .outcomeUnknown].contains(error.kind) { error.kind = .unavailable }
            error.mayHaveHappened = false
        }
        return BatchResult(error: error)
    }
}
