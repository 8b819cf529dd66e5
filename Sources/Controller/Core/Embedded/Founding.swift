package import KVDocuments
import KVProtocols

/// The status that a node shows while it has no cluster map, instead of the cluster's status.
package struct FoundingStatus: Sendable {
    /// The reason why the node will not become part of a new cluster even if all configured nodes are running; `nil` if
    /// there is none.
    package let obstacle: String?
    /// The configured nodes that this node is waiting for.
    package let awaitedNodes: [String]
    package let advice: [AdviceDocument]
}

/// The response of the first node to `kv bootstrap`.
package struct BootstrapProgress: Sendable {
    /// Whether creating a cluster was already allowed before this request.
    package let wasAlreadyAllowed: Bool
    /// The reason why there is no cluster yet.
    package let obstacle: String
}

/// Decides when the founder, the first node of the configuration, may create a cluster.
///
/// The founder waits for every configured node. A majority is not enough: the founder may have been wiped, and the
/// nodes that hold the existing cluster may be the ones that are down. An existing cluster may also survive only on
/// nodes that joined later and are not in the configuration. Once all configured nodes are present, the founder
/// therefore waits a little longer for heartbeats from such a cluster.
struct Founding {
    private var missingNodes: [String]
    private var isEligibleFounder: Bool
    private var isBootstrapAllowed: Bool
    private let expectsCluster: Bool
    /// How long to wait for heartbeats from an existing cluster, in milliseconds. It is long enough for a node's search
    /// for its controller to time out and restart.
    private let discoveryMilliseconds: Int
    private var earliestCreationAt: Int = 0
    /// The last node of an existing cluster that sent a heartbeat here, and when.
    private var lastExistingClusterNode: (name: String, at: Int)?
    /// The last node that reported receiving a heartbeat from an existing cluster, and when.
    private var lastClusterReporter: (name: String, at: Int)?

    init(_ settings: ControllerSettings, isFounder: Bool) {
        missingNodes = settings.nodes
        isBootstrapAllowed = settings.allowsBootstrap
        expectsCluster = settings.expectsCluster
        isEligibleFounder = isFounder && !expectsCluster && !settings.nodes.isEmpty
        discoveryMilliseconds = settings.hasNoEarlierCluster ? 0 : 2 * settings.heartbeatMilliseconds + 1_500
    }

    var mayCreateCluster: Bool { isEligibleFounder && isBootstrapAllowed }

    /// The nodes that the founder is waiting for.
    var awaitedNodes: [String] { isEligibleFounder ? missingNodes : [] }

    /// Whether this node has seen no sign of an existing cluster.
    func mayBeNewCluster(now: Int) -> Bool {
        !expectsCluster && lastExistingClusterNode == nil
            && lastClusterReporter.map { now >= $0.at + discoveryMilliseconds } ?? true
    }

    /// Overrides `allow_bootstrap` for this process. All other conditions still apply.
    mutating func allowCreation(now: Int) -> BootstrapProgress {
        let wasAllowed: Bool = isBootstrapAllowed
        isBootstrapAllowed = true
        let waitingMessage: String = missingNodes.isEmpty ? "The cluster is being created." : notCreatedError.message
        return BootstrapProgress(wasAlreadyAllowed: wasAllowed, obstacle: obstacle(now: now) ?? waitingMessage)
    }

    func isReadyToCreate(now: Int) -> Bool { mayCreateCluster && missingNodes.isEmpty && now >= earliestCreationAt }

    /// Whether a node of an existing cluster has recently sent a heartbeat here. If so, this node must notify the
    /// founder, because that cluster may be unable to reach any other configured node.
    func hasDetectedCluster(now: Int) -> Bool {
        lastExistingClusterNode.map { now < $0.at + discoveryMilliseconds } ?? false
    }

    /// The reason why no cluster is created even if all configured nodes are running; `nil` if there is none.
    func obstacle(now: Int) -> String? {
        let consequence: String = "so no new cluster is created"
        if let lastExistingClusterNode {
            return
                "It has received heartbeats from \(lastExistingClusterNode.name) of an existing cluster, \(consequence)"
        }
        if let lastClusterReporter, now < lastClusterReporter.at + discoveryMilliseconds {
            return "\(lastClusterReporter.name) knows of an existing cluster, \(consequence)"
        }
        if expectsCluster { return Bootstrap.existingClusterMessage("this node") }
        return isBootstrapAllowed ? nil : Bootstrap.forbiddenMessage
    }

    var notCreatedError: ControllerError {
        guard !missingNodes.isEmpty else { return .notActive }
        return ControllerError(
            .notActive,
            "A new cluster is created when all configured nodes are running. Start \(missingNodes.joined(separator: ", "))."
        )
    }

    mutating func recordHeartbeat(_ heartbeat: Heartbeat, now: Int) {
        if heartbeat.mapEpoch > 0 {
            lastExistingClusterNode = (heartbeat.name, now)
            ruleOutCreation()
        }
        // A report from another node only postpones cluster creation. The reported cluster may be nothing more than a
        // first map that the founder created and then lost in a crash.
        if heartbeat.hasDetectedCluster == true, isEligibleFounder {
            (lastClusterReporter, earliestCreationAt) = ((heartbeat.name, now), now + discoveryMilliseconds)
        }
        guard missingNodes.contains(heartbeat.name) else { return }
        missingNodes.removeAll { $0 == heartbeat.name }
        earliestCreationAt = now + discoveryMilliseconds
    }

    mutating func ruleOutCreation() { isEligibleFounder = false }
}
