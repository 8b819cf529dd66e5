package import KVProtocols
internal import KVSystem
internal import Synchronization

/// The addresses at which a node looks for the controller, as `host:port`. The addresses are only hints: a process that
/// is not the active controller rejects the request.
package final class ControllerAddressBook: Sendable {
    /// How long requests wait for a new controller. It is long enough for an election after the controller's node has
    /// hung.
    static let takeoverTimeout = Duration.seconds(4)
    /// The maximum number of addresses that one search tries in addition to the likely ones, which limits the search in
    /// a large cluster. Once any node has found the controller, its redirects pass the address on to the other nodes.
    private static let sampleSize = 8
    /// How long the controller must be missing before a search includes the configured nodes that are not in the map.
    /// Such a node may have been removed from the cluster, in which case it must not take over as the controller in an
    /// ordinary failover. But it must be tried eventually, because such nodes may have replaced all nodes in the map.
    private static let unlistedNodeDelay = Duration.seconds(10)
    private static let maximumClaimants = 16

    private struct State {
        var systemPartition: (any SystemPartition)?
        /// The address of the system partition's leader at the last check, to detect a new leader.
        var leaderAddress: String?
        /// The controller address that this node learned most recently: either a new leader of the system partition, or
        /// the sender of a heartbeat reply.
        var latestAddress: String?
        /// The address of the node that most recently sent a heartbeat here, among those that joined by invitation.
        /// Invited nodes are not in the configuration, so once this node's data directory has been wiped, their
        /// heartbeats are its only source of their addresses.
        var joinedNodeAddress: String?
        var nodeWithMap: (address: String, at: ContinuousClock.Instant)?
        /// The unverified nodes that claim to run the controller: for each name, the start date of its newest
        /// certificate, and the time of its last heartbeat.
        var claimants: [String: (certificateStart: Int, at: ContinuousClock.Instant)] = [:]
        /// The node that the operator has named with `kv bootstrap --from`.
        var trustedNodeName: String?
        /// When a controller last accepted or rejected this node's heartbeat; initially, when this object was created.
        var lastContactAt = ContinuousClock.now
        var isSearching = true
    }

    /// The address of this node's control port.
    package let localAddress: String?
    private let separateControllerAddress: String?
    private let configuredAddresses: [String]
    private let addressesByName: [String: String]
    private let heartbeatInterval: Duration
    private let state = Mutex(State())

    /// Creates the address book from the configuration.
    /// - Parameters:
    ///   - configuredAddresses: the control addresses in the configuration. The node with the first address creates a
    ///     new cluster.
    ///   - addressesByName: the control address of each node in the configuration file, by node name.
    package init(
        localAddress: String?, separateControllerAddress: String?, configuredAddresses: [String],
        addressesByName: [String: String] = [:], heartbeatInterval: Duration
    ) {
        self.addressesByName = addressesByName
        self.localAddress = localAddress
        self.separateControllerAddress = separateControllerAddress
        self.configuredAddresses = configuredAddresses
        self.heartbeatInterval = heartbeatInterval
    }

    /// Sets the source of `status`. This is separate from `init`, because the node is created after its controller
    /// link, which needs this object.
    package func attach(_ system: any SystemPartition) { state.locked { $0.systemPartition = system } }

    package var status: SystemStatus { state.locked { $0.systemPartition }?.status ?? SystemStatus() }

    var usesSeparateController: Bool { separateControllerAddress != nil && status.map?.system == nil }

    /// The most likely address of the controller.
    package var currentAddress: String? {
        let status = status
        let leaderAddress = status.activeController?.controlAddress
        let cached = state.locked { state in
            if leaderAddress != state.leaderAddress {
                (state.leaderAddress, state.latestAddress) = (leaderAddress, leaderAddress ?? state.latestAddress)
            }
            return state.latestAddress ?? leaderAddress
        }
        return cached ?? (status.map?.system == nil ? separateControllerAddress : nil)
    }

    /// The addresses to try if `currentAddress` fails.
    package func alternativeAddresses(at now: ContinuousClock.Instant = .now) -> Set<String> {
        let map = status.map
        let replicas = (map?.system?.members ?? []).map { map?.node($0)?.controlAddress }
        let joinedNodeAddress: String? = map == nil ? state.locked({ $0.joinedNodeAddress }) : nil
        let hints: [String?] = [
            localAddress, configuredAddresses.first, map?.system == nil ? separateControllerAddress : nil,
            joinedNodeAddress,
        ]
        let deferred: Set<String> = deferredAddresses(of: map, at: now)
        let likely = Set((replicas + hints).compactMap { $0 }).subtracting(deferred)
        guard state.locked({ $0.isSearching }) else { return likely }
        let others = Set(configuredAddresses + (map?.nodes ?? []).compactMap(\.controlAddress)).subtracting(likely)
        return likely.union(others.subtracting(deferred).shuffled().prefix(Self.sampleSize))
    }

    /// The addresses that a search must not try yet: those of the configured nodes that are not in the map. Empty once
    /// `unlistedNodeDelay` has passed.
    private func deferredAddresses(of map: ClusterMap?, at now: ContinuousClock.Instant) -> Set<String> {
        guard let map, state.locked({ now < $0.lastContactAt + heartbeatInterval + Self.unlistedNodeDelay }) else {
            return []
        }
        let unlisted: [String] = addressesByName.filter { map.node(named: $0.key) == nil && $0.value != localAddress }
            .map(\.value)
        return Set(unlisted).subtracting(map.nodes.compactMap(\.controlAddress))
    }

    /// Whether the controller was seen so recently that requests should wait for its successor.
    var expectsController: Bool { state.locked { .now < $0.lastContactAt + heartbeatInterval + Self.takeoverTimeout } }

    package func recordReply(_ reply: HeartbeatReply, from address: String) {
        // Do not cache the separate controller's address, because it must no longer be used as soon as the map shows
        // that this controller has retired.
        let isSeparate = address == separateControllerAddress && status.map?.system == nil
        state.locked { state in
            (state.latestAddress, state.isSearching) = (isSeparate ? nil : address, false)
            if reply.fence == nil, reply.isRelay != true { state.lastContactAt = .now }
        }
    }

    /// How far this node trusts the heartbeat's sender, based on the map and on the node that the operator has named.
    func standing(of heartbeat: Heartbeat) -> Standing {
        heartbeat.credential.standing(among: status.map?.nodes ?? []) { name in
            // Without TLS, there is nothing to verify.
            guard let start = heartbeat.certificateStart else { return .configured }
            return state.locked { $0.trustedNodeName == name && start >= $0.claimants[name]?.certificateStart ?? .min }
                ? .configured : .unknown
        }
    }

    /// If this node has no map and the heartbeat's sender has one, records the sender. The address of a trusted sender
    /// is where this node later gets its map and its tokens.
    /// - Returns: whether the sender is an unverified node that claims to run the controller, and this is its first
    ///   such claim.
    func recordSender(of heartbeat: Heartbeat, as standing: Standing) -> Bool {
        guard heartbeat.mapEpoch > 0, let address = heartbeat.controlAddress, status.map == nil else { return false }
        return state.locked { state in
            if standing.permits(.reportState) || addressesByName[heartbeat.name] == address {
                state.nodeWithMap = (address, .now)
            }
            guard heartbeat.ticket != nil else { return false }
            if standing.permits(.reportState) { state.joinedNodeAddress = address }
            let knownCertificateStart: Int? = state.claimants[heartbeat.name]?.certificateStart
            guard !standing.permits(.reportState), heartbeat.system != nil,
                knownCertificateStart != nil || state.claimants.count < Self.maximumClaimants
            else { return false }
            state.claimants[heartbeat.name] = (
                max(knownCertificateStart ?? .min, heartbeat.certificateStart ?? .min), .now
            )
            return knownCertificateStart == nil
        }
    }

    /// The names of the unverified nodes that have recently claimed to run the controller, while this node has no map.
    var claimants: [String] {
        state.locked { $0.claimants.filter { .now < $1.at + heartbeatInterval + Self.takeoverTimeout }.keys.sorted() }
    }

    /// The control address of a trusted node that has recently reported having a map, while this node has none.
    var addressOfNodeWithMap: String? {
        state.locked {
            $0.nodeWithMap.flatMap { .now < $0.at + heartbeatInterval + Self.takeoverTimeout ? $0.address : nil }
        }
    }

    /// Trusts the named node from now on. Returns `false` if it was already trusted.
    func trust(_ name: String) -> Bool { state.locked { exchange(&$0.trustedNodeName, with: name) != name } }

    package func recordFailedSearch() { state.locked { ($0.latestAddress, $0.isSearching) = (nil, true) } }
}
