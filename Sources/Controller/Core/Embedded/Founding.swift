package import KVDocuments
import KVProtocols

/// The status that a node shows while it has no cluster map, instead of the cluster's status.
package struct FoundingStatus: Sendable {
    /// The reason why the node will not become part of a new cluster even if all configured nodes are running; `nil` if
    /// there is none.
    package let obstacle: String?
    /// The configured nodes that this node is waiting for.
    package let awaited: [String]
    package let advice: [AdviceDocument]
}

/// The response of the first node to `kv bootstrap`.
package struct BootstrapProgress: Sendable {
    package let wasAllowed: Bool
    /// The reason why there is no cluster yet.
    package let obstacle: String
}

/// Decides when the founder, the first node of the configuration, may create a cluster.
///
/// The founder waits for every configured node. A majority is not enough: the founder may have been wiped, and the
/// nodes that hold the existing cluster may be the ones that are down. A cluster that has grown through joins can
/// outlive all configured nodes. Once those are present, the founder therefore waits a little longer for heartbeats
/// from such a cluster.
struct Founding {
    private var missing: [String]
    private var isCandidate: Bool
    private var isAllowed: Bool
    private let expectsCluster: Bool
    /// How long to wait for heartbeats from an existing cluster, in milliseconds. It is long enough for a node's search
    /// for its controller to time out and restart.
    private let discoveryMilliseconds: Int
    private var earliestCreation: Int = 0
    /// The last node of an existing cluster that sent a heartbeat here, and when.
    private var member: (name: String, at: Int)?
    private var witness: (name: String, at: Int)?

    init(_ settings: ControllerSettings, isFounder: Bool) {
        missing = settings.nodes
        isAllowed = settings.allowsBootstrap
        expectsCluster = settings.expectsCluster
        isCandidate = isFounder && !expectsCluster && !settings.nodes.isEmpty
        discoveryMilliseconds = settings.hasNoPredecessor ? 0 : 2 * settings.heartbeatMilliseconds + 1_500
    }

    var isPossible: Bool { isCandidate && isAllowed }

    /// The nodes that the founder is waiting for.
    var awaited: [String] { isCandidate ? missing : [] }

    /// Whether this node has seen no sign of an existing cluster.
    func mayBeNew(now: Int) -> Bool {
        !expectsCluster && member == nil && witness.map { now >= $0.at + discoveryMilliseconds } ?? true
    }

    /// Overrides `allow_bootstrap` for this process. All other conditions still apply.
    mutating func allow(now: Int) -> BootstrapProgress {
        let wasAllowed: Bool = isAllowed
        isAllowed = true
        let waiting: String = missing.isEmpty ? "The cluster is being created." : error.message
        return BootstrapProgress(wasAllowed: wasAllowed, obstacle: obstacle(now: now) ?? waiting)
    }

    func isDue(now: Int) -> Bool { isPossible && missing.isEmpty && now >= earliestCreation }

    /// Whether a node of an existing cluster has recently sent a heartbeat here. This node may be the only one that the
    /// cluster reaches, so it must then notify the founder.
    func hasDetectedCluster(now: Int) -> Bool { member.map { now < $0.at + discoveryMilliseconds } ?? false }

    /// The reason why no cluster is created even if all configured nodes are running; `nil` if there is none.
    func obstacle(now: Int) -> String? {
        let fix: String = "so no new cluster is created"
        if let member { return "It has received heartbeats from \(member.name) of an existing cluster, \(fix)" }
        if let witness, now < witness.at + discoveryMilliseconds {
            return "\(witness.name) knows of an existing cluster, \(fix)"
        }
        if expectsCluster { return Bootstrap.belongsToCluster("this node") }
        return isAllowed ? nil : Bootstrap.forbiddenMessage
    }

    var error: ControllerError {
        guard !missing.isEmpty else { return .notActive }
        return ControllerError(
            .notActive,
            "A new cluster is created when all configured nodes are running. Start \(missing.joined(separator: ", ")).")
    }

    mutating func recordHeartbeat(_ heartbeat: Heartbeat, now: Int) {
        if heartbeat.mapEpoch > 0 {
            member = (heartbeat.name, now)
            end()
        }
        // A report from another node only postpones cluster creation. The reported cluster may be nothing more than a
        // first map that the founder created and then lost in a crash.
        if heartbeat.hasDetectedCluster == true, isCandidate {
            (witness, earliestCreation) = ((heartbeat.name, now), now + discoveryMilliseconds)
        }
        guard missing.contains(heartbeat.name) else { return }
        missing.removeAll { $0 == heartbeat.name }
        earliestCreation = now + discoveryMilliseconds
    }

    mutating func end() { isCandidate = false }
}
