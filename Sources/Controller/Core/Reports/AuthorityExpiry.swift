import KVProtocols

/// Warns in the cluster's status before the CA expires.
enum AuthorityExpiry {
    /// A health note if the CA certificate of any node expires soon or has expired.
    /// - Parameter wall: milliseconds since 1970.
    static func notes(_ view: ClusterView, wall: Int) -> [String] {
        let now = wall / 1_000
        let ends: [(name: String, end: Int)] = view.state.members.compactMap { member in
            guard let end = view.reports[member.id]?.caExpiry.flatMap({ Int(exactly: $0) }),
                end < now + Heartbeat.caWarningSeconds
            else { return nil }
            return (member.name, end)
        }
        guard let first = ends.map(\.end).min() else { return [] }
        let names = ends.map(\.name).sorted()
        let more = names.count > 5 ? " and \(names.count - 5) more" : ""
        return [
            "A CA in the ca.crt of \(names.prefix(5).joined(separator: ", "))\(more) "
                + "\(first < now ? "expired" : "expires") on \(ControllerClock.text(ofWall: first * 1_000).prefix(10)), "
                + "and its certificates with it. See kv security replace-ca --help"
        ]
    }
}
