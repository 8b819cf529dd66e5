internal import KVLimits
internal import KVSecurity
internal import KVSystem
internal import Synchronization

/// Limits the operations that read-only tokens have in flight through batches. A few connections could otherwise use
/// up the node's limit.
final class ReaderBatches: Sendable {
    /// Releases the batch's share. Call it after each operation.
    typealias Release = @Sendable (_ isLast: Bool) -> Void

    private let queue: ReadQueue = ReadQueue(concurrency: 16)
    /// The operations in flight of short batches. Short batches are counted by operation, so that a few stalled
    /// operations do not occupy a whole batch's slot.
    private let operations: Mutex<Shares> = Mutex(Shares(limit: 1_024))

    /// Calls `start` when the batch may start, usually before this returns.
    func admit(_ count: Int, as grant: Grant, start: @escaping @Sendable (Result<Release?, ServiceError>) -> Void) {
        guard let reader = grant.reader, count > 0 else { return start(.success(nil)) }
        let isCounted: Bool = operations.locked { shares in
            guard count <= BatchRun.window, shares.admits(reader) else { return false }
            shares.add(count, for: reader)
            return true
        }
        if isCounted { return start(.success { _ in self.operations.locked { $0.add(-1, for: reader) } }) }
        Task {
            do throws(ServiceError) { try await queue.enter(as: grant) } catch { return start(.failure(error)) }
            start(.success { if $0 { self.queue.leave(as: grant) } })
        }
    }
}
