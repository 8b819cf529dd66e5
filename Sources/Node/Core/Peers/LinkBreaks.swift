import KVProtocols

/// Detects flapping links. A link that carries handshakes and pings but fails on data is never down for long, so this
/// type counts disconnections instead of measuring downtime. Times are in milliseconds.
struct LinkBreaks {
    private static let limit: Int = 3
    /// A link's count of disconnections is reset after this long without a disconnection.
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
