import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols

/// Reports partitions that could lose several replicas if one machine fails.
struct ZoneReport {
    let view: ClusterView

    func reasons() -> [HealthFinding] {
        guard view.isolatesZones else { return [] }
        var reasons: [HealthFinding] = view.state.members.filter(\.zone.isEmpty).map {
            HealthFinding(
                .nodeDegraded, "\($0.name) has no zone, which isolate_zones requires. Set its zone and restart it",
                node: $0.name)
        }
        let colocatedCount: Int = countColocatedPartitions(by: \.zone)
        guard colocatedCount > 0, !hasTooFewZones else { return reasons }
        let message: String =
            "Two replicas share a zone in \(Wording.partitions(colocatedCount)), despite isolate_zones. Rebalancing "
            + "separates them when all nodes are up"
        reasons.append(HealthFinding(.underReplicated, message))
        return reasons
    }

    private var hasTooFewZones: Bool {
        PolicyStatus(view: view).replicaCapacity < view.clusterMap?.policy.replicas ?? 0
    }

    func notes(_ assessment: Assessment) -> [String] {
        var notes: [String] = criticalZoneNotes(assessment)
        if view.isolatesZones, hasTooFewZones, case let colocatedCount = countColocatedPartitions(by: \.zone),
            colocatedCount > 0
        {
            notes.append(
                "Two replicas share a zone in \(Wording.partitions(colocatedCount)), despite isolate_zones, because there are "
                    + "fewer zones than replicas. Add a zone")
        }
        if view.settings.isolatesZones, view.clusterMap != nil, !view.isolatesZones {
            notes.append("isolate_zones takes effect when the upgrade is finished (kv upgrade)")
        }
        // This is a note and not a health reason, because containers and NAT can give different machines the same
        // address.
        let sameHostCount: Int = countColocatedPartitions { Self.remoteHost(of: $0.address) }
        if sameHostCount > 0 {
            notes.append(
                "Two replicas are on nodes that advertise the same host in \(Wording.partitions(sameHostCount)). If these "
                    + "nodes share a machine, give them the same zone and set cluster.isolate_zones")
        }
        return notes
    }

    /// A note about the zones whose failure would make partitions unavailable. Only healthy partitions are considered:
    /// failed nodes and moves make a zone critical only temporarily, and are reported separately.
    private func criticalZoneNotes(_ assessment: Assessment) -> [String] {
        let zones: [String] = assessment.partitions.indices.filter { assessment.partitions[$0].state == .ok }
            .compactMap(assessment.health.criticalZone)
        let names: [String] = Set(zones).sorted()
        guard !names.isEmpty else { return [] }
        return [
            "A failure of zone \(names.joined(separator: " or ")) would stop \(names.count > 1 ? "up to " : "")"
                + "\(Wording.partitions(zones.count)), because too many of their replicas are there. Spread the nodes "
                + "over more zones"
        ]
    }

    /// The number of partitions that have two replicas in one failure domain, such as a zone or a host.
    private func countColocatedPartitions(by failureDomain: (NodeRecord) -> String) -> Int {
        let nodes: [PlacementNode] = view.state.members.map {
            PlacementNode(id: $0.id, zone: failureDomain($0)).withZoneIsolation(true)
        }
        guard let map = view.clusterMap, ZoneIsolation.distinctZoneCount(nodes.map(\.zone)) < nodes.count else {
            return 0
        }
        let isolation = ZoneIsolation(nodes)
        return map.partitions.count {
            isolation.hasMembersInSameZone($0.members) || isolation.hasMembersInSameZone($0.previous ?? [])
        }
    }

    /// The host part of the address; empty for a loopback address.
    private static func remoteHost(of address: String) -> String {
        let host = String(address[..<(address.lastIndex(of: ":") ?? address.endIndex)])
        return host.hasPrefix("127.") || host == "localhost" || host == "[::1]" ? "" : host
    }
}
