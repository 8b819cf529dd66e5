import KVProtocols

/// Decides when the first node of the configuration may create a cluster.
///
/// It waits for every configured node. A majority is not enough: the founder may have been wiped, and the nodes that
/// hold the existing cluster may be the ones that are down.
struct Founding {
    private var missing: [String]
    private(set) var isPossible: Bool

    init(nodes: [String], isFounder: Bool) { (missing, isPossible) = (nodes, isFounder && !nodes.isEmpty) }

    var isDue: Bool { isPossible && missing.isEmpty }

    var error: ControllerError {
        ControllerError(
            .notActive,
            "A new cluster is created when all configured nodes are running. Start \(missing.joined(separator: ", ")).")
    }

    mutating func hear(_ heartbeat: Heartbeat) {
        if heartbeat.mapEpoch > 0 { end() }
        missing.removeAll { $0 == heartbeat.name }
    }

    mutating func end() { isPossible = false }
}
