package import KVProtocols
internal import KVSystem
internal import Synchronization

/// Where a node looks for the controller. Addresses are `host:port`. They are only hints: a process that is not the
/// active controller rejects the request.
package final class ControllerDirectory: Sendable {
    /// Long enough for an election after the controller's node has hung.
    static let takeoverTime = Duration.seconds(4)
    /// Limits a search in a large cluster. Redirects spread the address once any node has found the controller.
    private static let sampleSize = 8

    private struct State {
        var system: (any SystemPartition)?
        var leader: String?
        /// The more recent of a new leader and the last process that handled a heartbeat.
        var latest: String?
        /// The last joined node that sent a heartbeat here. A wiped node has no other way to learn its address.
        var sender: String?
        var contact = ContinuousClock.now
        var isSearching = true
    }

    /// This node's control port.
    package let own: String?
    private let separate: String?
    private let configured: [String]
    private let heartbeat: Duration
    private let state = Mutex(State())

    /// - Parameter configured: the control ports in the configuration. The first one founds a new cluster.
    package init(own: String?, separate: String?, configured: [String], heartbeat: Duration) {
        (self.own, self.separate, self.configured, self.heartbeat) = (own, separate, configured, heartbeat)
    }

    /// The node is created after its controller link, which needs this directory.
    package func attach(_ system: any SystemPartition) { state.locked { $0.system = system } }

    package var status: SystemStatus { state.locked { $0.system }?.status ?? SystemStatus() }

    var usesSeparateController: Bool { separate != nil && status.map?.system == nil }

    /// The most likely address of the controller.
    package var current: String? {
        let status = status
        let leader = status.active?.controlAddress
        let known = state.locked { state in
            if leader != state.leader { (state.leader, state.latest) = (leader, leader ?? state.latest) }
            return state.latest ?? leader
        }
        return known ?? (status.map?.system == nil ? separate : nil)
    }

    /// The addresses to try if `current` fails.
    package func alternatives() -> Set<String> {
        let map = status.map
        let replicas = (map?.system?.members ?? []).map { map?.node($0)?.controlAddress }
        let sender: String? = map == nil ? state.locked({ $0.sender }) : nil
        let hints: [String?] = [own, configured.first, map?.system == nil ? separate : nil, sender]
        let likely = Set((replicas + hints).compactMap { $0 })
        guard state.locked({ $0.isSearching }) else { return likely }
        let others = Set(configured + (map?.nodes ?? []).compactMap(\.controlAddress)).subtracting(likely)
        return likely.union(others.shuffled().prefix(Self.sampleSize))
    }

    /// Whether the controller was seen so recently that requests should wait for its successor.
    var expectsController: Bool { state.locked { .now < $0.contact + heartbeat + Self.takeoverTime } }

    package func note(_ reply: HeartbeatReply, from address: String) {
        // The separate controller must be forgotten as soon as the map shows that it has retired.
        let isSeparate = address == separate && status.map?.system == nil
        state.locked { state in
            (state.latest, state.isSearching) = (isSeparate ? nil : address, false)
            if reply.fence == nil, reply.isRelay != true { state.contact = .now }
        }
    }

    func noteSender(of heartbeat: Heartbeat) {
        guard heartbeat.ticket != nil, heartbeat.mapEpoch > 0, let address = heartbeat.controlAddress else { return }
        state.locked { $0.sender = address }
    }

    package func noteFailedSearch() { state.locked { ($0.latest, $0.isSearching) = (nil, true) } }
}
