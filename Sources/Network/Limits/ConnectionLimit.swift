internal import KVSystem
internal import Synchronization

/// Limits read-only tokens to a share of a server's connections, as defined by `Shares`.
package final class ConnectionLimit: Sendable {
    private let shares: Mutex<Shares>

    package init(_ limit: Int) { shares = Mutex(Shares(limit: limit)) }

    /// Admits one connection of the read-only token with this name. Returns `nil` if the limit has been reached.
    package func acquirePermit(for reader: String) -> Permit? {
        let isAdmitted = shares.locked { shares in
            guard shares.admits(reader) else { return false }
            shares.add(1, for: reader)
            return true
        }
        return isAdmitted ? Permit(self, reader) : nil
    }

    /// One admitted connection. It counts against the limit until the last reference is released.
    package final class Permit: Sendable {
        package let reader: String
        private let limit: ConnectionLimit

        fileprivate init(_ limit: ConnectionLimit, _ reader: String) {
            self.limit = limit
            self.reader = reader
        }

        deinit { limit.shares.locked { $0.add(-1, for: reader) } }
    }
}
