/// The encoded cursors that short watch IDs refer to, from this node's watches and those of its peers. They are kept in
/// memory only, because a missing one merely causes a reset.
struct WatchCheckpoints {
    /// Also bounds the number of entries, if they are tiny.
    private static let overhead = 128

    private let maximumBytes: Int
    /// Two generations approximate LRU eviction: open watches save their checkpoint again every few seconds.
    private var recent: [UInt64: [UInt8]] = [:]
    private var older: [UInt64: [UInt8]] = [:]
    private var recentBytes = 0

    init(maximumBytes: Int = 32 << 20) { self.maximumBytes = maximumBytes }

    subscript(id: UInt64) -> [UInt8]? { recent[id] ?? older[id] }

    mutating func save(_ cursor: [UInt8], as id: UInt64) {
        let cost = cursor.count + Self.overhead
        guard recent[id] == nil, cost <= maximumBytes / 2 else { return }
        if recentBytes + cost > maximumBytes / 2 { (older, recent, recentBytes) = (recent, [:], 0) }
        recent[id] = cursor
        recentBytes += cost
    }
}
