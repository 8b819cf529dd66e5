import KVProtocols

/// Decides when the first node of the configuration may create a cluster.
///
/// It waits for every configured node. A majority is not enough: the founder may have been wiped, and the nodes that
/// hold the existing cluster may be the ones that are down.
struct Founding {
    private var missing: [String]
    private(set) var isPossible: Bool
    private let earliest: Int

    init(_ settings: ControllerSettings, isFounder: Bool, now: Int) {
        (missing, isPossible) = (settings.nodes, isFounder && !settings.nodes.isEmpty)
        // A cluster that has grown by joining can outlive one or two configured nodes, so wait for its heartbeats.
        earliest = now + (settings.nodes.count < 3 ? 2 * settings.heartbeatMilliseconds + 1_500 : 0)
    }

    func isDue(now: Int) -> Bool { isPossible && missing.isEmpty && now >= earliest }

    var error: ControllerError {
        guard !missing.isEmpty else { return .notActive }
        return ControllerError(
            .notActive,
            "A new cluster is created when all configured nodes are running. Start \(missing.joined(separator: ", ")).")
    }

    mutating func hear(_ heartbeat: Heartbeat) {
        if heartbeat.mapEpoch > 0 { end() }
        missing.removeAll { $0 == heartbeat.name }
    }

    mutating func end() { isPossible = false }
}
