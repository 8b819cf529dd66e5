import DequeModule
import KVProtocols

/// The keys that have changed since a scan sent them, without their values. They are sent again in passes.
///
/// A pass covers the keys that were tracked when it began. If it began with a cut, it sends their records as of that
/// cut, by copy-on-write. The client then has the partition's state at the cut.
struct ChangeTracker: Sendable {
    struct Change: Sendable {
        var version: Version
        /// A tombstone may be purged before it is sent, so it is never read from the store.
        var isTombstone: Bool
        /// The key's position among all keys that were ever appended to `order`.
        fileprivate var position: UInt64
    }

    /// The approximate memory of a tracked key, in addition to its length.
    private static let bytesPerKey = 160

    private var changes: [Key: Change] = [:]
    /// The keys in the order of their first change. An entry is obsolete if `changes` has another position for it.
    private var order: Deque<Key> = []
    private var firstPosition: UInt64 = 0
    private var passEnd: UInt64 = 0
    private(set) var bytes = 0
    /// The highest pass number that the client has sent.
    var pass: UInt32
    /// The first version that the current pass excludes; `nil` if the pass sends current records.
    var cut: Version?

    init(pass: UInt32) { self.pass = pass }

    var isPassFinished: Bool { firstPosition >= passEnd }

    /// Begins a pass, which also covers the keys that the previous one has not sent. O(1), because writes may be held.
    mutating func beginPass(cut: Version?) { (passEnd, self.cut) = (firstPosition + UInt64(order.count), cut) }

    subscript(key: Key) -> Change? { changes[key] }

    func isInPass(_ change: Change) -> Bool { change.position < passEnd }

    /// Records a write. A key that is not tracked yet belongs to the next pass.
    mutating func track(_ key: Key, _ record: Record) {
        if let index = changes.index(forKey: key) {
            changes.values[index].version = record.version
            changes.values[index].isTombstone = record.isTombstone
            return
        }
        changes[key] = Change(
            version: record.version, isTombstone: record.isTombstone, position: firstPosition + UInt64(order.count))
        order.append(key)
        bytes += key.bytes.count + Self.bytesPerKey
    }

    mutating func markSent(_ key: Key) { changes[key] = nil }

    /// The next keys of the pass, for prefetching. Some may be obsolete.
    func upcomingKeys(_ count: Int) -> [Key] { Array(order.prefix(min(count, Int(passEnd - firstPosition)))) }

    /// The next key of the pass, with no change if its entry is obsolete; `nil` at the end of the pass.
    var next: (key: Key, change: Change?)? {
        guard !isPassFinished, let key = order.first else { return nil }
        return (key, changes[key].flatMap { $0.position == firstPosition ? $0 : nil })
    }

    /// Moves past `next`.
    mutating func advance() {
        guard let key = order.popFirst() else { return }
        if changes[key]?.position == firstPosition { markSent(key) }
        firstPosition += 1
        bytes -= key.bytes.count + Self.bytesPerKey
        if order.isEmpty { (changes, order) = ([:], []) }
    }
}
