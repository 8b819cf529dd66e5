package import KVSecurity

/// Tracks the use of a pool, such as memory or connections, and keeps read-only tokens from exhausting it. One such
/// token may use half of the pool, and all of them together three quarters.
///
/// The methods take the name of the client's token if that token is read-only, and `nil` for any other client.
package struct PoolShares: Sendable {
    package let limit: Int
    package private(set) var total = 0
    private var readOnlyTotal = 0
    private var usageByToken: [String: Int] = [:]

    package init(limit: Int) { self.limit = limit }

    /// Whether the client may use more of the pool. Only the current usage is checked, not the amount that the client
    /// will add. A request of any size can therefore succeed, and may take the client beyond its share.
    /// - Parameter heldAmount: the amount that the same request already holds. It is subtracted from the usage for this
    ///   check.
    package func admits(_ readOnlyTokenName: String?, holding heldAmount: Int = 0) -> Bool {
        let readOnlyLimit = limit - limit / 4
        guard let readOnlyTokenName else { return total - max(0, readOnlyTotal - readOnlyLimit) - heldAmount < limit }
        return total - heldAmount < limit && readOnlyTotal - heldAmount < readOnlyLimit
            && usageByToken[readOnlyTokenName, default: 0] - heldAmount < limit - limit / 2
    }

    /// - Parameter amount: negative to release.
    package mutating func add(_ amount: Int, for readOnlyTokenName: String?) {
        total += amount
        guard let readOnlyTokenName else { return }
        readOnlyTotal += amount
        let used = usageByToken[readOnlyTokenName, default: 0] + amount
        usageByToken[readOnlyTokenName] = used > 0 ? used : nil
    }
}

extension Grant {
    /// The name under which `PoolShares` tracks this client: the token's name if the token is read-only, and otherwise
    /// `nil`.
    package var readOnlyTokenName: String? { rights <= .read && !isProcess ? name : nil }
}
