package import KVSecurity
internal import KVSystem
internal import Synchronization

/// Limits the number of streams that a server keeps open.
///
/// One token gets at most half of the limit. An eighth is reserved for admins, who must be able to see the cluster when
/// all other streams are taken.
package final class StreamLimit: Sendable {
    package struct Exceeded: Error, Sendable {
        package let message: String
    }

    private struct StreamCounts {
        var total = 0
        /// The number of streams per token, by name; admin tokens are not counted.
        var byToken: [String: Int] = [:]
    }

    private let limit: Int
    private let counts = Mutex(StreamCounts())

    package init(_ limit: Int) { self.limit = limit }

    package func acquirePermit(for grant: Grant) throws(Exceeded) -> Permit {
        let owner = grant.rights == .admin ? nil : grant.name
        let cause = counts.locked { counts -> String? in
            let streamsOfToken = owner.map { counts.byToken[$0, default: 0] } ?? 0
            guard streamsOfToken < max(1, limit / 2) else {
                return "this token has reached its limit of \(streamsOfToken)"
            }
            guard counts.total < limit - (owner == nil ? 0 : limit / 8) else {
                return "the server has \(counts.total) open"
            }
            counts.total += 1
            if let owner { counts.byToken[owner] = streamsOfToken + 1 }
            return nil
        }
        if let cause {
            throw Exceeded(
                message:
                    "too many streams: \(cause); close a stream or raise max_streams, which the server's memory and "
                    + "open file limit must also allow")
        }
        return Permit(self, owner)
    }

    /// One open stream. It counts against the limit until the last reference is released, even if the stream is never
    /// written.
    package final class Permit: Sendable {
        private let streamLimit: StreamLimit
        private let owner: String?

        fileprivate init(_ streamLimit: StreamLimit, _ owner: String?) {
            self.streamLimit = streamLimit
            self.owner = owner
        }

        deinit {
            streamLimit.counts.locked { counts in
                counts.total -= 1
                guard let owner else { return }
                let remaining = counts.byToken[owner, default: 1] - 1
                counts.byToken[owner] = remaining > 0 ? remaining : nil
            }
        }
    }
}
