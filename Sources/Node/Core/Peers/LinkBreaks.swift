import KVProtocols

/// Detects links that keep breaking. A link that carries handshakes and pings, but not data, is never down for long, so
/// its breaks are counted instead. Times are in milliseconds.
struct LinkBreaks {
    private static let limit: Int = 3
    /// A link's count of breaks is reset after this long without a break.
    private static let resetMilliseconds: UInt64 = 6_000

    private var breaks: [NodeID: (count: Int, at: UInt64)] = [:]

    mutating func note(_ peer: NodeID, now: UInt64) {
        breaks = breaks.filter { now < $0.value.at + Self.resetMilliseconds }
        breaks[peer] = ((breaks[peer]?.count ?? 0) + 1, now)
    }

    func unstable(now: UInt64) -> [NodeID] {
        breaks.compactMap { $0.value.count >= Self.limit && now < $0.value.at + Self.resetMilliseconds ? $0.key : nil }
            .sorted()
    }
}
