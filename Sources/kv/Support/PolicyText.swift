import KVConfiguration
import KVController
import KVDocuments
import KVProtocols

extension ReplicationPolicy {
    var text: String { "replicas \(replicas), write quorum \(write), read quorum \(read)" }
}

extension PolicyDocument {
    /// A description of the policy in force, and of where it was set.
    var text: String {
        let origin: String =
            source == .command
            ? "set by kv policy" : unapplied == nil ? "from the configuration" : "kept from an earlier configuration"
        return "replicas \(replicas), write quorum \(writeQuorum), read quorum \(readQuorum) (\(origin))"
    }
}

extension RedundancyDocument {
    /// The failures that the cluster survives, such as `1 node failure` or `2 node failures or 1 zone failure`.
    var failuresText: String {
        guard nodeFailures > 0 else { return "no node failure" }
        let nodes: String = counted(nodeFailures, "node failure")
        guard let zoneFailures else { return nodes }
        return zoneFailures > 0
            ? "\(nodes) or \(counted(zoneFailures, "zone failure"))" : "\(nodes), but no zone failure"
    }
}

extension HealthDocument {
    /// Lines that describe the policy and the failures that the cluster can currently survive. Empty without a cluster
    /// map.
    var policyLines: [String] {
        guard let policy, let unavailable, let redundancy else { return [] }
        let state: String =
            unavailable.writes > 0 || unavailable.reads > 0
            ? "writes fail in \(counted(unavailable.writes, "partition")), reads in \(unavailable.reads)"
            // While the controller is starting, the redundancy is not reliable, because it counts nodes that have not
            // yet sent that controller a heartbeat.
            : verdict == .starting ? "the margin is not known yet" : "survives \(redundancy.failuresText)"
        return [
            "policy: \(policy.text)",
            "redundancy: at least \(counted(redundancy.copies, "complete replica")) of each key; \(state)",
        ]
    }
}

extension ClusterConfiguration {
    /// Lines that describe the policy's effect on a cluster that is created from this configuration.
    var policySummaryLines: [String] {
        guard
            let redundancy = PolicyForecast.redundancy(
                of: policy, nodes: nodes.map { ($0.zone, $0.weight) }, partitions: partitions,
                isolatesZones: isolateZones)
        else { return [] }
        let limitedBy: String = redundancy.copies < nodes.count ? "isolate_zones allows" : "the nodes allow"
        let limitNote: String = redundancy.copies < policy.replicas ? " (\(limitedBy) no more)" : ""
        return [
            "policy in this configuration: \(policy.text)",
            "a new cluster keeps \(counted(redundancy.copies, "replica")) of each key\(limitNote), and survives "
                + redundancy.failuresText,
        ]
    }
}
