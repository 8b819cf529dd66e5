import KVDocuments
import KVPlacement
import KVProtocols
import Logging

/// Reports running processes that do not belong to this cluster: processes that run on a copy of a member's data
/// directory ("copies"), nodes of other clusters, and diverged nodes, which a recovery has split off from this cluster.
///
/// They are tracked separately from `Rejections`, because a rejection under a member's name would mark the member
/// itself as rejected.
struct ForeignProcesses {
    private static let maximumListedNames: Int = 8

    private var copies: [String: (address: String, at: Int)] = [:]
    private var foreignNodes: [String: (cluster: UInt64, at: Int)] = [:]
    private var divergedNodes = Claimants()

    mutating func record(diverged heartbeat: Heartbeat, now: Int) { divergedNodes.record(heartbeat.name, now: now) }

    /// The names of the diverged nodes from which the controller or any member has received a heartbeat.
    func divergedNames(_ view: ClusterView) -> [String] {
        let live: [NodeRecord] = view.state.members.filter { view.detector.isLive($0.id) }
        let reported: [String] = live.flatMap { view.heartbeats[$0.id]?.dropClaimants ?? [] }
        return Array(Set(reported + divergedNodes.names(now: view.now)).sorted().prefix(Self.maximumListedNames))
    }

    mutating func record(copy heartbeat: Heartbeat, _ view: ClusterView, events: EventRecorder) {
        let name: String = heartbeat.name
        guard copies.updateValue((heartbeat.address, view.now), forKey: name) == nil else { return }
        events.raise(HealthFinding(.nodeRejected, Self.copyMessage(name, heartbeat.address), node: name))
    }

    mutating func record(foreignNode heartbeat: Heartbeat, now: Int, logger: Logger) {
        let name = String(heartbeat.name.prefix(63))
        guard foreignNodes[name] != nil || foreignNodes.count < ControllerSettings.maximumNodes,
            foreignNodes.updateValue((heartbeat.cluster, now), forKey: name) == nil
        else { return }
        logger.warning(
            "heartbeat from another cluster", metadata: ["kv.node": "\(name)", "cluster_id": "\(heartbeat.cluster)"])
    }

    /// Forgets the processes that have stopped sending heartbeats.
    mutating func expire(before time: Int, events: EventRecorder) {
        foreignNodes = foreignNodes.filter { $0.value.at >= time }
        for name in copies.filter({ $0.value.at < time }).keys.sorted() {
            copies[name] = nil
            events.log(.alarmCleared, .info, "The copy of \(name) has stopped", node: name, code: .nodeRejected)
        }
    }

    /// One entry for each running copy, for the cluster's health report.
    var reasons: [HealthFinding] {
        copies.sorted { $0.key < $1.key }.map {
            HealthFinding(.nodeRejected, Self.copyMessage($0, $1.address), node: $0)
        }
    }

    var notes: [String] {
        guard !foreignNodes.isEmpty else { return [] }
        let descriptions: [String] = foreignNodes.sorted { $0.key < $1.key }.prefix(Self.maximumListedNames).map {
            "\($0) (cluster ID \($1.cluster))"
        }
        return [
            "Heartbeats from another cluster are arriving from \(descriptions.joined(separator: ", ")). If this cluster was "
                + "created by mistake, stop it and restore its nodes' data directories. Otherwise stop those nodes"
        ]
    }

    private static func copyMessage(_ name: String, _ address: String) -> String {
        "A second process, which advertises \(address), runs on a copy of the data directory of \(name) and was "
            + "rejected. \(name) is not affected. Stop the copy"
    }
}
