import KVProtocols

/// Warns in the cluster's status before the CA expires.
enum CAExpiry {
    /// A health note if the CA certificate of any node expires soon or has expired.
    /// - Parameter wall: milliseconds since 1970.
    static func notes(_ view: ClusterView, wall: Int) -> [String] {
        let now = wall / 1_000
        let expiries: [(name: String, end: Int)] = view.state.members.compactMap { member in
            guard let end = view.heartbeats[member.id]?.caExpiry.flatMap({ Int(exactly: $0) }),
                end < now + Heartbeat.caWarningSeconds
            else { return nil }
            return (member.name, end)
        }
        guard let earliestExpiry = expiries.map(\.end).min() else { return [] }
        let names = expiries.map(\.name).sorted()
        let more = names.count > 5 ? " and \(names.count - 5) more" : ""
        return [
            "A CA in the ca.crt of \(names.prefix(5).joined(separator: ", "))\(more) "
                + "\(earliestExpiry < now ? "expired" : "expires") on \(ControllerClock.iso8601Text(ofWallMilliseconds: earliestExpiry * 1_000).prefix(10)), "
                + "and its certificates with it. See kv security replace-ca --help"
        ]
    }
}
