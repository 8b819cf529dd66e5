public import KVProtocols

extension ReplicationPolicy {
    /// A note for operators about the consequences of this policy in a cluster of `nodes` nodes. `nil` if there is
    /// nothing to warn about, for example because the cluster can hold all replicas and tolerate a node failure.
    public func remark(nodes: Int) -> String? {
        guard nodes > 0, replicas > 1 else {
            return nodes > 1
                ? "Each key has a single replica, so it is unavailable if its node fails, and lost if the disk does."
                : nil
        }
        let growthHint =
            nodes < replicas ? " Add nodes, and the cluster automatically grows to \(replicas) replicas." : ""
        switch nodes {
        case 1: return "With one node, each key has a single replica, so a disk failure loses data.\(growthHint)"
        case 2 where quorum.read(of: 2) == 2:
            return "With two nodes, both must be up: while one is down, no key can be read or written.\(growthHint)"
        case _ where quorum.needsEveryReplica(of: min(nodes, replicas)):
            return "\(Quorum.noFailureWarning)\(growthHint)"
        case ..<replicas:
            return "With \(nodes) nodes, each key has \(nodes) replicas instead of \(replicas).\(growthHint)"
        default: return nil
        }
    }
}

extension Quorum {
    package static let noFailureWarning =
        "No node may fail: the quorums need every replica. While a node is down, its partitions accept neither writes "
        + "nor a policy change."

    package func needsEveryReplica(of replicas: Int) -> Bool { both(of: replicas) >= replicas }
}
