/// Why the controller must make no decisions until an operator runs `kv recover`.
enum RecoveryNeed: Hashable, Sendable {
    /// These nodes belong to a cluster that the controller does not know: its data directory is lost, or belongs to
    /// another cluster.
    case unknownCluster(nodes: [String])
    /// A node has a newer map than the controller's data directory.
    case outdatedDirectory(node: String, nodeEpoch: UInt64, controllerEpoch: UInt64)
    /// A node and the controller have different maps for the same epoch.
    case conflictingMap(node: String, epoch: UInt64)
    /// A recovery was started but not completed, and these nodes now reject all maps from before that recovery.
    case interrupted(nodes: [String])
    case inProgress
    /// No embedded controller is active, because the system partition, which stores the controller's state, has no
    /// leader.
    case noController

    var reason: String {
        switch self {
        case .unknownCluster(let nodes):
            "\(nodes.joined(separator: ", ")) \(nodes.count == 1 ? "holds" : "hold") data of a cluster "
                + "that is unknown to the controller. The nodes continue to serve requests, but re-replication "
                + "and rebalancing are paused. Restore the controller's data directory, or rebuild the cluster "
                + "map from the nodes with kv recover"
        case .outdatedDirectory(let node, let theirs, let ours):
            "The controller's data directory is outdated: it has map epoch \(ours), but \(node) has epoch "
                + "\(theirs). The nodes continue to serve requests, but re-replication and rebalancing are "
                + "paused. Restore the latest data directory, or rebuild the cluster map from the nodes with kv "
                + "recover"
        case .conflictingMap(let node, let epoch):
            "Another controller is using a copy of this controller's data directory: \(node) has a "
                + "different map for epoch \(epoch). This controller has stopped making changes. Stop the other "
                + "controller, then run kv recover"
        case .interrupted(let nodes):
            "A recovery was interrupted. Until it completes, no other changes are accepted by "
                + "\(nodes.joined(separator: ", ")). Run kv recover again"
        case .noController:
            "No controller is active. \(Advice.statusHint)"
        case .inProgress:
            "A recovery is in progress (kv recover). Other changes are paused"
        }
    }

    var error: ControllerError { ControllerError(.unavailable, reason) }
}
