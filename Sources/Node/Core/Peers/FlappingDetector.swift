import KVProtocols

/// Detects flapping links. A link that carries handshakes and pings but fails on data is never down for long, so this
/// type counts disconnections instead of measuring downtime. Times are in milliseconds.
struct FlappingDetector {
    private static let flappingThreshold: Int = 3
    /// A link's count of disconnections is reset after this long without a disconnection.
    private static let resetMilliseconds: UInt64 = 6_000

    /// For each peer, the number of recent disconnections and the time of the last one.
    private var disconnections: [NodeID: (count: Int, at: UInt64)] = [:]

    mutating func recordDisconnection(_ peer: NodeID, now: UInt64) {
        disconnections = disconnections.filter { now < $0.value.at + Self.resetMilliseconds }
        disconnections[peer] = ((disconnections[peer]?.count ?? 0) + 1, now)
    }

    func unstablePeers(now: UInt64) -> [NodeID] {
        disconnections.compactMap {
            $0.value.count >= Self.flappingThreshold && now < $0.value.at + Self.resetMilliseconds ? $0.key : nil
        }
        .sorted()
    }
}
