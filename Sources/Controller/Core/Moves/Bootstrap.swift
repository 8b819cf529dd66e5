import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols
import Logging

/// Creates the first cluster map.
struct Bootstrap {
    static let forbiddenMessage: String =
        "No cluster is created, because cluster.allow_bootstrap is false. Restore the data directories, or run kv "
        + "bootstrap to create an empty cluster"

    private var firstContactAt: Int?
    private var isAllowedByOperator = false

    static func existingClusterMessage(_ name: String) -> String {
        "The data directory of \(name) belongs to an existing cluster, so no new cluster is created. To create one "
            + "after a total loss, start every process with an empty directory"
    }

    /// The reason why no cluster is created, however many nodes are running; `nil` if there is none.
    func obstacle(_ view: ClusterView) -> String? {
        if view.settings.expectsCluster { return Self.existingClusterMessage("the controller") }
        // A node's report of an existing cluster prevents creation. With an embedded controller, `Founding` handles
        // these reports instead.
        if view.settings.mode == .separate,
            let node = view.orderedNodes.first(where: { view.heartbeats[$0.id]?.hasDetectedCluster == true })
        {
            return Self.existingClusterMessage(node.name)
        }
        return view.settings.allowsBootstrap || isAllowedByOperator ? nil : Self.forbiddenMessage
    }

    /// Overrides `allow_bootstrap` for this process. All other conditions still apply.
    mutating func allowCreation(_ view: ClusterView, recoveryNeed: RecoveryNeed?) -> BootstrapProgress {
        let wasAllowed: Bool = view.settings.allowsBootstrap || isAllowedByOperator
        isAllowedByOperator = true
        let waitingMessage = "A new cluster is created when the configured nodes are running."
        return BootstrapProgress(
            wasAlreadyAllowed: wasAllowed, obstacle: recoveryNeed?.reason ?? obstacle(view) ?? waitingMessage)
    }

    mutating func recordContact(now: Int) { firstContactAt = firstContactAt ?? now }

    /// Creates the first map once all configured nodes are present. After `bootstrapWaitMilliseconds`, fewer nodes
    /// suffice if they can hold all replicas of a partition and are a majority of the configured nodes. In the
    /// `.founding` mode, all configured nodes are always required.
    func makeFirstMap(_ view: ClusterView, store: StateStore, now: Int) {
        guard view.clusterMap == nil, let firstContactAt, !store.isReadOnly, obstacle(view) == nil else { return }
        let present = view.orderedNodes.filter { view.detector.isLive($0.id) && !$0.isDraining }
        let areAllPresent = !view.settings.nodes.isEmpty && present.count >= view.settings.nodes.count
        let policy = PolicyStatus(view: view).desiredPolicy
        let requiredCount =
            view.settings.nodes.isEmpty
            ? policy.replicas : max(min(policy.replicas, view.settings.nodes.count), view.settings.nodes.count / 2 + 1)
        let hasWaitElapsed = now - max(firstContactAt, view.startedAt) >= view.settings.bootstrapWaitMilliseconds
        guard areAllPresent || hasWaitElapsed && present.count >= requiredCount && view.settings.mode != .founding
        else { return }
        // All present nodes must support the new cluster's level.
        let level = present.map { view.heartbeats[$0.id]?.level ?? ClusterLevel.oldestRunning }.reduce(
            ClusterLevel.newest, min)
        let isolatesZones: Bool = view.isolatesZones
        // While configured nodes are missing, keep waiting if the present nodes are in too few zones, such as on one
        // machine. Zone isolation would leave the partitions with too few replicas.
        guard areAllPresent || !isolatesZones || ZoneIsolation.distinctZoneCount(present.map(\.zone)) >= policy.replicas
        else {
            return
        }
        let nodes = present.map { node in
            PlacementNode(id: node.id, zone: node.zone, weight: node.weight ?? PlacementNode.defaultWeight)
                .withZoneIsolation(isolatesZones)
        }
        let replicaSets = Assignment.initial(
            nodes: nodes, partitions: view.settings.partitions, replicas: policy.replicas)
        do {
            try store.commit { state, map in
                map = ClusterMap(
                    cluster: state.cluster, name: state.name, epoch: 1, policy: policy,
                    nodes: state.members.map(\.info).sorted { $0.id < $1.id },
                    partitions: replicaSets.map { Membership(initial: $0, quorum: policy.quorum) }, level: level)
            }
            store.events.log(
                .clusterCreated, .info,
                "Created cluster \(view.state.name) with \(Wording.partitions(view.settings.partitions)) and "
                    + "replication factor \(replicaSets.first?.count ?? 0) on \(present.count) "
                    + "\(present.count == 1 ? "node" : "nodes")")
        } catch {
            store.events.logger.debug("cluster creation postponed", metadata: ["reason": "\(error)"])
        }
    }
}
