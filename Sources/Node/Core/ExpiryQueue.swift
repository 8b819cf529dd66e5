import KVProtocols

/// The keys of this node's replicas that expire next, so that they are deleted and watchers notified on time. Followers
/// track them too, because the leader can change. The storage's search finds the keys that do not fit, and those that
/// were written before a restart. Times are in milliseconds since 1970.
final class ExpiryQueue {
    /// Keys that expire within the same span of this length share a slot.
    private static let grain: UInt64 = 100
    private static let retryInterval: UInt64 = 1_000
    static let maximumRetries = 30

    private let capacity: Int
    private var entries: [Key: (slot: UInt64, retries: Int)] = [:]
    private var slots: [UInt64: Set<Key>] = [:]
    /// No slot is outside these bounds.
    private var earliest = UInt64.max
    private var latest: UInt64 = 0

    init(capacity: Int = 131_072) { self.capacity = capacity }

    /// Takes note of a record that replaces the key's previous one.
    func stored(_ key: Key, _ record: Record) {
        if !entries.isEmpty, let slot = entries.removeValue(forKey: key)?.slot {
            slots[slot]?.remove(key)
            if slots[slot]?.isEmpty == true { slots[slot] = nil }
        }
        guard record.expiresAt != 0, !record.isTombstone else { return }
        let slot = record.expiresAt / Self.grain + 1
        if entries.count >= capacity {
            guard slot < latest else { return }
            evictLatest()
        }
        insert(key, slot: slot, retries: 0)
    }

    /// Returns the expired keys of the earliest slot, or `nil` if there are none. Each is returned again every second
    /// until its record is replaced, since its partition may have no leader now.
    func next(at time: UInt64) -> [(key: Key, retries: Int)]? {
        let now = time / Self.grain
        guard earliest <= now else { return nil }
        if now - earliest > UInt64(slots.count) { earliest = slots.keys.min() ?? .max }
        while earliest <= now, slots[earliest] == nil { earliest += 1 }
        guard earliest <= now, let keys = slots.removeValue(forKey: earliest) else { return nil }
        // Sorted, so that simulations are repeatable.
        return keys.sorted().map { key in
            let retries = entries.removeValue(forKey: key)?.retries ?? 0
            if retries < Self.maximumRetries {
                insert(key, slot: now + Self.retryInterval / Self.grain, retries: retries + 1)
            }
            return (key, retries)
        }
    }

    private func insert(_ key: Key, slot: UInt64, retries: Int) {
        entries[key] = (slot, retries)
        slots[slot, default: []].insert(key)
        (earliest, latest) = (min(earliest, slot), max(latest, slot))
    }

    /// Frees an eighth of the queue, which amortizes the sort.
    private func evictLatest() {
        var order = slots.keys.sorted()
        while entries.count > capacity / 8 * 7, let slot = order.popLast() {
            for key in slots.removeValue(forKey: slot) ?? [] { entries[key] = nil }
        }
        latest = order.last ?? 0
    }
}
