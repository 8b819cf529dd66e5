package import KVSecurity

/// Tracks the use of a pool, such as memory or connections, and keeps read-only tokens from exhausting it. One such
/// token may use half of the pool, and all of them together three quarters.
///
/// The methods take the name of the client's token if that token is read-only, and `nil` for any other client.
package struct Shares: Sendable {
    package let limit: Int
    package private(set) var total = 0
    private var readersTotal = 0
    private var readers: [String: Int] = [:]

    package init(limit: Int) { self.limit = limit }

    /// Whether the client may use more of the pool. Only the current usage is checked, so the last amount that is
    /// admitted may exceed the client's share. A request of any size can therefore succeed.
    /// - Parameter own: the amount that the same request already holds, which is not counted against it.
    package func admits(_ reader: String?, holding own: Int = 0) -> Bool {
        let readersLimit = limit - limit / 4
        guard let reader else { return total - max(0, readersTotal - readersLimit) - own < limit }
        return total - own < limit && readersTotal - own < readersLimit
            && readers[reader, default: 0] - own < limit - limit / 2
    }

    /// - Parameter amount: negative to release.
    package mutating func add(_ amount: Int, for reader: String?) {
        total += amount
        guard let reader else { return }
        readersTotal += amount
        let used = readers[reader, default: 0] + amount
        readers[reader] = used > 0 ? used : nil
    }
}

extension Grant {
    /// The name under which `Shares` tracks this client: the token's name if the token is read-only, and otherwise
    /// `nil`.
    package var reader: String? { rights == .read && !isProcess ? name : nil }
}
