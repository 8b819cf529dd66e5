import KVProtocols

/// The keys of this node's replicas that expire next, so that they are deleted and watchers are notified on time.
/// Followers track them too, because the leader can change. The storage's expiry search finds the keys that do not fit
/// here, and those that were written before a restart. Times are in milliseconds since 1970.
final class ExpiryQueue {
    /// The length of a time slot. Keys that expire within the same time slot are grouped together. In this type, "slot"
    /// always means a time slot, not a hash slot.
    private static let slotMilliseconds: UInt64 = 100
    private static let retryInterval: UInt64 = 1_000
    static let maximumRetries = 30

    /// The key prefixes whose expiry an application has delayed. A key with such a prefix is not deleted at its expiry
    /// time, and `takeExpired` returns it again a second later.
    var holds = ExpiryHolds()
    private let capacity: Int
    private var entries: [Key: (slot: UInt64, retries: Int)] = [:]
    private(set) var slots: [UInt64: Set<Key>] = [:]
    /// The remaining keys of the slot that `takeExpired` has taken out of `slots`. Their records may have been replaced
    /// since.
    private var expiringKeys: ArraySlice<Key> = []
    private var expiringSlot: UInt64 = 0
    /// A lower bound of all slot numbers. `latestSlot` is an upper bound.
    private var earliestSlot = UInt64.max
    private var latestSlot: UInt64 = 0

    init(capacity: Int = 131_072) { self.capacity = capacity }

    /// Updates the queue after `record` has replaced the key's previous record.
    func update(_ key: Key, _ record: Record) {
        if !entries.isEmpty { remove(key) }
        guard record.expiresAt != 0, !record.isTombstone else { return }
        let slot = record.expiresAt / Self.slotMilliseconds + 1
        if entries.count >= capacity {
            guard slot < latestSlot else { return }
            evictLatest()
        }
        insert(key, slot: slot, retries: 0)
    }

    /// Returns up to `limit` expired keys of the earliest slot, or `nil` if no slot has expired. A key's partition may
    /// have no leader now, so the key is returned again every second until its record is replaced, at most
    /// `maximumRetries` times. `retries` is the number of times that the key has been returned before.
    func takeExpired(at time: UInt64, limit: Int) -> [(key: Key, retries: Int)]? {
        let currentSlot = time / Self.slotMilliseconds
        guard !expiringKeys.isEmpty || takeSlot(upTo: currentSlot) else { return nil }
        var expired: [(key: Key, retries: Int)] = []
        while expired.count < limit, let key = expiringKeys.popFirst() {
            guard let entry = entries[key], entry.slot == expiringSlot else { continue }
            remove(key)
            if entry.retries < Self.maximumRetries {
                insert(key, slot: currentSlot + Self.retryInterval / Self.slotMilliseconds, retries: entry.retries + 1)
            }
            expired.append((key, entry.retries))
        }
        // An empty slice still retains its keys.
        if expiringKeys.isEmpty { expiringKeys = [] }
        return expired
    }

    private func takeSlot(upTo now: UInt64) -> Bool {
        guard earliestSlot <= now else { return false }
        if now - earliestSlot > UInt64(slots.count) { earliestSlot = slots.keys.min() ?? .max }
        while earliestSlot <= now, slots[earliestSlot] == nil { earliestSlot += 1 }
        guard earliestSlot <= now, let keys = slots.removeValue(forKey: earliestSlot) else { return false }
        // Sorted, so that simulations are repeatable.
        expiringKeys = ArraySlice(keys.sorted())
        expiringSlot = earliestSlot
        return true
    }

    private func remove(_ key: Key) {
        guard let slot = entries.removeValue(forKey: key)?.slot else { return }
        slots[slot]?.remove(key)
        // Rebuild a sparse set, because a `Set` never frees capacity. TTL renewals can leave a few keys in each of many
        // slots that were once large.
        guard let keys = slots[slot], keys.count <= keys.capacity / 8 else { return }
        slots[slot] = keys.isEmpty ? nil : Set(Array(keys))
    }

    private func insert(_ key: Key, slot: UInt64, retries: Int) {
        entries[key] = (slot, retries)
        slots[slot, default: []].insert(key)
        (earliestSlot, latestSlot) = (min(earliestSlot, slot), max(latestSlot, slot))
    }

    /// Evicts the keys that expire last. It frees an eighth of the queue, which amortizes the sort.
    private func evictLatest() {
        var order = slots.keys.sorted()
        while entries.count > capacity / 8 * 7, let slot = order.popLast() {
            for key in slots.removeValue(forKey: slot) ?? [] { entries[key] = nil }
        }
        latestSlot = order.last ?? 0
    }
}
