internal import KVLimits
internal import KVSecurity
internal import KVSystem
internal import Synchronization

/// Limits the number of operations in flight in batches that clients send with read-only tokens. A few connections
/// could otherwise use up the node's limit on operations in flight.
final class ReadOnlyBatchLimiter: Sendable {
    /// Releases the capacity that a batch was admitted with. Call it after each of the batch's operations; `isLast` is
    /// whether the batch is now finished.
    typealias Release = @Sendable (_ isLast: Bool) -> Void

    /// Admits the batches that `shortBatchOperations` does not count. Each such batch occupies one slot of this queue,
    /// regardless of its number of operations.
    private let queue: ReadQueue = ReadQueue(concurrency: 16)
    /// The number of operations in flight, per token, in batches of at most `BatchRun.window` operations. These short
    /// batches are counted by operation, so that a few stalled operations do not occupy a whole slot of `queue`.
    private let shortBatchOperations: Mutex<PoolShares> = Mutex(PoolShares(limit: 1_024))

    /// Calls `start` when a batch of `count` operations may start, usually before this method returns. `start` receives
    /// a `nil` release closure if the batch is not subject to the limit.
    func admit(_ count: Int, as grant: Grant, start: @escaping @Sendable (Result<Release?, ServiceError>) -> Void) {
        guard let tokenName = grant.readOnlyTokenName, count > 0 else { return start(.success(nil)) }
        let isCountedByOperation: Bool = shortBatchOperations.locked { shares in
            guard count <= BatchRun.window, shares.admits(tokenName) else { return false }
            shares.add(count, for: tokenName)
            return true
        }
        if isCountedByOperation {
            return start(.success { _ in self.shortBatchOperations.locked { $0.add(-1, for: tokenName) } })
        }
        Task {
            do throws(ServiceError) { try await queue.enter(as: grant) } catch { return start(.failure(error)) }
            start(.success { if $0 { self.queue.leave(as: grant) } })
        }
    }
}
