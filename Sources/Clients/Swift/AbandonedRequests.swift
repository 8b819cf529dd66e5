internal import AsyncHTTPClient
internal import NIOCore
internal import Synchronization

/// Lets requests finish after their callers have given up, so that their connections can be reused.
///
/// Cancelling a request closes its connection. If a caller's deadline fits a request, but not a handshake as well,
/// every later call would then be cancelled on a new connection too.
package final class AbandonedRequests: Sendable {
    /// The limit is low, because these requests occupy connections that waiting callers could use.
    private static let maximumCount: Int = 8
    private static let maximumTime: TimeAmount = .seconds(5)

    private let count = Atomic(0)

    /// Takes over a request that was sent. Returns `false` if there are too many.
    func adopt(_ task: HTTPClient.Task<ServerResponse>) -> Bool {
        guard count.add(1, ordering: .relaxed).newValue <= Self.maximumCount else {
            count.subtract(1, ordering: .relaxed)
            return false
        }
        let timer: Scheduled<Void> = task.eventLoop.scheduleTask(in: Self.maximumTime) { task.cancel() }
        task.futureResult.whenComplete { [self] _ in
            timer.cancel()
            count.subtract(1, ordering: .relaxed)
        }
        return true
    }
}
