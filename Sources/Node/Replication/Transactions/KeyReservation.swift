import KVProtocols

/// Reserves the keys of one waiting transaction, so that new single-key writes to those keys wait. A transaction starts
/// only when none of its keys has a single-key write in flight. Without the reservation, a transaction with several hot
/// keys would starve.
struct KeyReservation: Sendable {
    /// The operation ID of the transaction that holds the reservation.
    private(set) var owner: UInt64?
    private var keys: Set<Key> = []
    private var releasedKeys: Set<Key> = []

    var hasReleasedKeys: Bool { !releasedKeys.isEmpty }

    func contains(_ key: Key) -> Bool { owner != nil && keys.contains(key) }

    /// Reserves the keys for a transaction. Has no effect while another transaction holds the reservation.
    mutating func reserve(_ keys: [Key], for operation: UInt64) {
        guard owner == nil else { return }
        owner = operation
        self.keys = Set(keys)
    }

    mutating func release() {
        releasedKeys.formUnion(keys)
        (owner, keys) = (nil, [])
    }

    /// Removes and returns the released keys, in ascending order. The caller must wake the writes that wait for them.
    mutating func takeReleasedKeys() -> [Key] {
        guard hasReleasedKeys else { return [] }
        defer { releasedKeys = [] }
        return releasedKeys.subtracting(keys).sorted()
    }
}
