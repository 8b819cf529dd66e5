import KVControllerHTTP
import KVNode
import KVProtocols
import KVSystem
import Synchronization

/// While a joined node runs the controller, copies its heartbeats to the nodes that are down.
///
/// Their configuration does not list the joined nodes. If they return with empty data directories, only these copies
/// tell them that the cluster still exists, and keep them from creating a second one. A node
/// without a map reports such heartbeats to the founder, which the cluster may be unable to reach.
final class FounderBeacon: ControllerLink {
    /// With the timeout of a heartbeat, these limit the number of pending copies.
    private static let interval = Duration.milliseconds(400)
    private static let maximumReceivers = 8

    private let base: FailoverControllerLink
    private let hearsCluster: @Sendable () async -> Bool
    private let dueAt = Mutex(ContinuousClock.now)

    init(_ base: FailoverControllerLink, hearsCluster: @escaping @Sendable () async -> Bool) {
        (self.base, self.hearsCluster) = (base, hearsCluster)
    }

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        let status = base.directory.status
        if heartbeat.ticket != nil, status.term != nil, let map = status.map, takeTurn() {
            let absent = map.nodes.filter { $0.id != heartbeat.node && !status.connected.contains($0.id) }
            for address in absent.compactMap(\.controlAddress).shuffled().prefix(Self.maximumReceivers) {
                let link = base.link(address)
                // The receiver is down or is not the controller, so an error is the expected result.
                Task { _ = try? await link.heartbeat(heartbeat) }
            }
        }
        var report: Heartbeat = heartbeat
        if heartbeat.mapEpoch == 0, await hearsCluster() { report.hearsCluster = true }
        return try await base.heartbeat(report)
    }

    private func takeTurn() -> Bool {
        let now = ContinuousClock.now
        return dueAt.locked { due in
            guard now >= due else { return false }
            due = now + Self.interval
            return true
        }
    }
}
