internal import KVSystem
internal import Synchronization

/// Limits read-only tokens to a share of a server's connections, as defined by `PoolShares`.
package final class ConnectionLimit: Sendable {
    private let shares: Mutex<PoolShares>

    package init(_ limit: Int) { shares = Mutex(PoolShares(limit: limit)) }

    /// Admits one connection of the read-only token with this name. Returns `nil` if the limit has been reached.
    package func acquirePermit(for tokenName: String) -> Permit? {
        let isAdmitted = shares.locked { shares in
            guard shares.admits(tokenName) else { return false }
            shares.add(1, for: tokenName)
            return true
        }
        return isAdmitted ? Permit(self, tokenName) : nil
    }

    /// One admitted connection. It counts against the limit until the last reference is released.
    package final class Permit: Sendable {
        package let tokenName: String
        private let limit: ConnectionLimit

        fileprivate init(_ limit: ConnectionLimit, _ tokenName: String) {
            self.limit = limit
            self.tokenName = tokenName
        }

        deinit { limit.shares.locked { $0.add(-1, for: tokenName) } }
    }
}
