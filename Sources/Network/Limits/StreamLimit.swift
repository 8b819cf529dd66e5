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

    private struct Open {
        var all = 0
        /// The number of streams per token, by name; admin tokens are not counted.
        var shares: [String: Int] = [:]
    }

    private let limit: Int
    private let open = Mutex(Open())

    package init(_ limit: Int) { self.limit = limit }

    package func acquirePermit(for grant: Grant) throws(Exceeded) -> Permit {
        let owner = grant.rights == .admin ? nil : grant.name
        let cause = open.locked { open -> String? in
            let own = owner.map { open.shares[$0, default: 0] } ?? 0
            guard own < max(1, limit / 2) else { return "this token has reached its limit of \(own)" }
            guard open.all < limit - (owner == nil ? 0 : limit / 8) else { return "the server has \(open.all) open" }
            open.all += 1
            if let owner { open.shares[owner] = own + 1 }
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
        private let streams: StreamLimit
        private let owner: String?

        fileprivate init(_ streams: StreamLimit, _ owner: String?) {
            self.streams = streams
            self.owner = owner
        }

        deinit {
            streams.open.locked { open in
                open.all -= 1
                guard let owner else { return }
                let left = open.shares[owner, default: 1] - 1
                open.shares[owner] = left > 0 ? left : nil
            }
        }
    }
}
