import KVProtocols

/// Holds back single-key writes for one waiting transaction. A transaction starts only when none of its keys has such a
/// write in flight, and on several hot keys that moment would never come by chance.
struct KeyReservation: Sendable {
    private(set) var owner: UInt64?
    private var keys: Set<Key> = []
    private var released: Set<Key> = []

    var hasReleased: Bool { !released.isEmpty }

    func contains(_ key: Key) -> Bool { owner != nil && keys.contains(key) }

    /// Has no effect while another transaction holds the reservation.
    mutating func reserve(_ keys: [Key], for operation: UInt64) {
        guard owner == nil else { return }
        owner = operation
        self.keys = Set(keys)
    }

    mutating func release() {
        released.formUnion(keys)
        (owner, keys) = (nil, [])
    }

    /// The released keys, whose writes have to be woken, in ascending order.
    mutating func takeReleased() -> [Key] {
        guard hasReleased else { return [] }
        defer { released = [] }
        return released.subtracting(keys).sorted()
    }
}
