import KVController
import KVControllerHTTP
import KVNode
import KVProtocols
import KVSystem
import Synchronization

/// Forwards a node's heartbeats to the controller, and also sends copies of them to the nodes that might otherwise not
/// learn that the cluster exists.
///
/// A node without data that receives such a heartbeat does not create a second cluster. It also notifies the founder
/// (the node that would create a cluster), which the existing cluster may be unable to reach. A node that a recovery
/// has dropped from the cluster, but that has kept its data, stops serving when it receives such a heartbeat.
///
/// `Heartbeat.isCopy` is unrelated to these copies. It marks a sender that the controller has rejected as a duplicate
/// of a running node.
final class ClusterBeacon: ControllerLink {
    /// `minSendInterval`, `maximumReceivers` and the heartbeat timeout together limit the number of copies in flight.
    private static let minSendInterval = Duration.milliseconds(400)
    private static let maximumReceivers = 8

    private let base: FailoverControllerLink
    private let expectsCluster: Bool
    private let embeddedController: @Sendable () -> EmbeddedController?
    private let nextSendAt = Mutex(ContinuousClock.now)

    /// - Parameters:
    ///   - expectsCluster: see `ControllerSettings.expectsCluster`.
    ///   - embeddedController: returns this node's embedded controller, which receives the other nodes' heartbeat
    ///     copies.
    init(
        _ base: FailoverControllerLink, expectsCluster: Bool,
        embeddedController: @escaping @Sendable () -> EmbeddedController?
    ) {
        self.base = base
        self.expectsCluster = expectsCluster
        self.embeddedController = embeddedController
    }

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        let addresses: [String] = copyReceivers(of: heartbeat).compactMap(\.controlAddress)
        if !addresses.isEmpty, claimTurnToSend() {
            var copy: Heartbeat = heartbeat
            (copy.audit, copy.holdings, copy.history) = (nil, nil, nil)
            for address in addresses.shuffled().prefix(Self.maximumReceivers) {
                let link = base.makeLink(address)
                // The receiver is down or is not the controller, so an error is the expected result.
                Task { [copy] in _ = try? await link.heartbeat(copy) }
            }
        }
        var annotatedHeartbeat: Heartbeat = heartbeat
        if heartbeat.mapEpoch == 0, await embeddedController()?.hasDetectedCluster == true || expectsCluster {
            annotatedHeartbeat.hasDetectedCluster = true
        }
        if let names = embeddedController()?.dropClaimants, !names.isEmpty { annotatedHeartbeat.dropClaimants = names }
        return try await base.heartbeat(annotatedHeartbeat)
    }

    private func copyReceivers(of heartbeat: Heartbeat) -> [NodeInfo] {
        let status: SystemStatus = base.addressBook.status
        guard let map = status.map, map.system != nil, heartbeat.isCopy != true else { return [] }
        // Every node contacts the dropped nodes, because a dropped node trusts only the nodes in the cluster map that
        // it had before it was dropped.
        let dropped: [NodeInfo] = map.dropped ?? []
        // If this node joined by invitation and now runs the controller, it also contacts the nodes that are down.
        // Their configuration files do not list this node, so they could not find it.
        guard heartbeat.ticket != nil, status.term != nil else { return dropped }
        return dropped + map.nodes.filter { $0.id != heartbeat.node && !status.connectedPeers.contains($0.id) }
    }

    /// Returns whether copies may be sent now. If so, the next copies must wait for `minSendInterval`.
    private func claimTurnToSend() -> Bool {
        let now = ContinuousClock.now
        return nextSendAt.locked { due in
            guard now >= due else { return false }
            due = now + Self.minSendInterval
            return true
        }
    }
}
