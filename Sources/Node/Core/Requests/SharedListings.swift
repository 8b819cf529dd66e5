import KVSystem
import Synchronization

/// Lets concurrent requests for the same page share one listing, for example when all watchers of a prefix get a reset.
///
/// A request never uses the result of a listing that began before the request arrived, because that result could lack
/// an acknowledged write. The requests that arrive during one listing share the next listing.
final class SharedListings: Sendable {
    private typealias Follower = CheckedContinuation<ListReply?, Never>

    private struct Line {
        /// The number of listings that are running or waiting.
        var listings: Int = 0
        /// Delays the next listing until this task finishes or is cancelled.
        var gate: Task<Void, Never>?
        var followers: [Follower] = []
    }

    private let lines = Mutex<[ListRequest: Line]>([:])
    private let longestWait: Duration

    /// - Parameter longestWait: how long to wait for the previous listing, which may be blocked by an unavailable
    ///   partition.
    init(longestWait: Duration = .milliseconds(20)) { self.longestWait = longestWait }

    /// The number of requests that will share the next listing.
    func waiting(for request: ListRequest) -> Int {
        lines.locked { $0[request].map { $0.followers.count + ($0.gate == nil ? 0 : 1) } ?? 0 }
    }

    func run(_ request: ListRequest, _ list: () async -> ListReply) async -> ListReply {
        var isFollower: Bool = false
        var gate: Task<Void, Never>?
        let shared: ListReply? = await withCheckedContinuation { follower in
            (isFollower, gate) = enter(request, follower)
            if !isFollower { follower.resume(returning: nil) }
        }
        if let shared { return shared }
        if isFollower { return await list() }
        var followers: [Follower] = []
        if let gate {
            await gate.value
            followers = lines.locked { lines in
                lines[request]?.gate = nil
                return exchange(&lines[request, default: Line()].followers, with: [])
            }
        }
        let reply: ListReply = await list()
        leave(request)?.cancel()
        // A cancelled listing stops early, so the requests that share it must run their own listings.
        for follower in followers { follower.resume(returning: Task.isCancelled ? nil : reply) }
        return reply
    }

    private func enter(_ request: ListRequest, _ follower: Follower) -> (isFollower: Bool, gate: Task<Void, Never>?) {
        lines.locked { [longestWait] lines in
            var line: Line = lines.removeValue(forKey: request) ?? Line()
            defer { lines[request] = line }
            guard line.gate == nil else {
                line.followers.append(follower)
                return (true, nil)
            }
            // The only error is the cancellation that opens the gate.
            if line.listings > 0 { line.gate = Task { try? await Task.sleep(for: longestWait) } }
            line.listings += 1
            return (false, line.gate)
        }
    }

    /// Records that a listing has finished, and returns the gate of the next listing.
    private func leave(_ request: ListRequest) -> Task<Void, Never>? {
        lines.locked { lines in
            guard var line = lines[request] else { return nil }
            line.listings -= 1
            lines[request] = line.listings == 0 ? nil : line
            return line.gate
        }
    }
}
