import KVSystem
import Synchronization

/// Lets concurrent requests for the same page share one listing, for example when all watchers of a prefix get a reset.
///
/// A request never uses the result of a listing that began before the request arrived, because that result could lack
/// an acknowledged write. The requests that arrive during one listing share the next listing.
final class SharedListings: Sendable {
    private typealias Waiter = CheckedContinuation<ListReply?, Never>

    private struct ListingQueue {
        /// The number of listings that are running or waiting.
        var listingCount: Int = 0
        /// A timer that delays the next listing. That listing starts when the timer runs out, or earlier if the
        /// previous listing finishes and cancels the timer.
        var delayTimer: Task<Void, Never>?
        var waiters: [Waiter] = []
    }

    private let queues = Mutex<[ListRequest: ListingQueue]>([:])
    private let maximumWait: Duration

    /// - Parameter maximumWait: how long to wait for the previous listing, which may be blocked by an unavailable
    ///   partition.
    init(maximumWait: Duration = .milliseconds(20)) { self.maximumWait = maximumWait }

    /// The number of requests that will share the next listing.
    func waitingCount(for request: ListRequest) -> Int {
        queues.locked { $0[request].map { $0.waiters.count + ($0.delayTimer == nil ? 0 : 1) } ?? 0 }
    }

    func run(_ request: ListRequest, _ list: () async -> ListReply) async -> ListReply {
        var isWaiter: Bool = false
        var delayTimer: Task<Void, Never>?
        let shared: ListReply? = await withCheckedContinuation { waiter in
            (isWaiter, delayTimer) = enter(request, waiter)
            if !isWaiter { waiter.resume(returning: nil) }
        }
        if let shared { return shared }
        if isWaiter { return await list() }
        var waiters: [Waiter] = []
        if let delayTimer {
            await delayTimer.value
            waiters = queues.locked { queues in
                queues[request]?.delayTimer = nil
                return exchange(&queues[request, default: ListingQueue()].waiters, with: [])
            }
        }
        let reply: ListReply = await list()
        leave(request)?.cancel()
        // A cancelled listing stops early, so the requests that share it must run their own listings.
        for waiter in waiters { waiter.resume(returning: Task.isCancelled ? nil : reply) }
        return reply
    }

    /// Registers a request. If `isWaiter` is `true`, it shares the listing of another request. Otherwise it must run a
    /// listing itself, after waiting for the returned timer, if any.
    private func enter(_ request: ListRequest, _ waiter: Waiter) -> (isWaiter: Bool, delayTimer: Task<Void, Never>?) {
        queues.locked { [maximumWait] queues in
            var queue: ListingQueue = queues.removeValue(forKey: request) ?? ListingQueue()
            defer { queues[request] = queue }
            guard queue.delayTimer == nil else {
                queue.waiters.append(waiter)
                return (true, nil)
            }
            // The sleep can only fail by cancellation, which means that the next listing may start.
            if queue.listingCount > 0 { queue.delayTimer = Task { try? await Task.sleep(for: maximumWait) } }
            queue.listingCount += 1
            return (false, queue.delayTimer)
        }
    }

    /// Records that a listing has finished, and returns the timer that delays the next listing, if any.
    private func leave(_ request: ListRequest) -> Task<Void, Never>? {
        queues.locked { queues in
            guard var queue = queues[request] else { return nil }
            queue.listingCount -= 1
            queues[request] = queue.listingCount == 0 ? nil : queue
            return queue.delayTimer
        }
    }
}
