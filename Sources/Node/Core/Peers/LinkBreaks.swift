import KVProtocols

/// Finds the links that keep breaking. One that passes greetings and pings, but not data, is never missing for long.
/// Times are in milliseconds.
struct LinkBreaks {
    private static let limit: Int = 3
    /// A link that has not broken for this long starts with a clean record.
    private static let calm: UInt64 = 6_000

    private var breaks: [NodeID: (count: Int, at: UInt64)] = [:]

    mutating func note(_ peer: NodeID, now: UInt64) {
        breaks = breaks.filter { now < $0.value.at + Self.calm }
        breaks[peer] = ((breaks[peer]?.count ?? 0) + 1, now)
    }

    func unstable(now: UInt64) -> [NodeID] {
        breaks.compactMap { $0.value.count >= Self.limit && now < $0.value.at + Self.calm ? $0.key : nil }.sorted()
    }
}
