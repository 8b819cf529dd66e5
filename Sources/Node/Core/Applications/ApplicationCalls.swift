import KVProtocols
import KVReplication
import KVPeers

/// Sends application requests to the leaders of their partitions. An application (`PartitionApplication`) is code that
/// runs at a partition's leader, such as the executor of Redis commands. Each request gets one attempt, because only
/// the application knows whether a request can be repeated.
final class ApplicationCalls {
    private struct Call {
        let partition: PartitionID
        let node: NodeID
        /// Whether `node` is asked to forward the request to the leader, rather than believed to be the leader.
        let isRelayed: Bool
        let deadline: UInt64
        let completion: (ApplicationReply) -> Void
        var onLeaderLoss: () -> Void = {}
        /// When this node learned that a node other than the recipient leads the partition.
        var supersededAt: UInt64?
    }

    /// How many milliseconds this node keeps relaying through a peer that can reach the leader.
    private static let relayLifetimeMilliseconds: UInt64 = 1_000
    private static let forwardTimeoutMilliseconds: UInt64 = 30_000
    /// How long a call keeps waiting after this node learns of another leader, because the announcement of a leadership
    /// transfer can overtake the previous leader's last responses.
    private static let supersededGraceMilliseconds: UInt64 = 50

    private let context: CoreContext
    private let cluster: ClusterState
    private let peers: Peers
    private let operations: OperationRunner
    private let applications: Applications
    private var calls: [UInt64: Call] = [:]
    /// For each partition whose leader has no link to this node, the peer that forwards requests, and until when.
    private var relays: [PartitionID: (node: NodeID, until: UInt64)] = [:]
    private var roundRobinIndex = 0

    init(
        context: CoreContext, cluster: ClusterState, peers: Peers, operations: OperationRunner,
        applications: Applications
    ) {
        self.context = context
        self.cluster = cluster
        self.peers = peers
        self.operations = operations
        self.applications = applications
    }

    /// Sends a request to the application of the partition's leader.
    /// - Parameter onLeaderLoss: called before `completion` if the leader failed or was deposed without responding.
    func call(
        _ partition: PartitionID, _ request: [UInt8], timeout: UInt64, completion: @escaping (ApplicationReply) -> Void,
        onLeaderLoss: @escaping () -> Void = {}
    ) {
        guard cluster.map != nil else { return completion(.rejected(.electing)) }
        if applications.leads(partition) {
            return applications.receive(request, in: partition, isLocal: true, reply: completion)
        }
        let relay = relays[partition].flatMap {
            context.now < $0.until && peers.connected.contains($0.node) ? $0.node : nil
        }
        let leader = relay == nil ? connectedLeader(of: partition) : nil
        guard let node = relay ?? leader ?? nextConnectedMember(of: partition) else {
            return completion(.rejected(.electing))
        }
        send(
            request,
            Call(
                partition: partition, node: node, isRelayed: leader == nil, deadline: context.now + timeout,
                completion: completion, onLeaderLoss: onLeaderLoss))
    }

    /// Handles an application request from a peer.
    /// - Parameter mayRelay: whether this node may forward the request, because the sender has no link to the leader.
    func serve(_ request: [UInt8], in partition: PartitionID, mayRelay: Bool, id: UInt64, from node: NodeID) {
        let reply: (ApplicationReply) -> Void = { [peers] in peers.post(.reply(id: id, PeerReply($0)), to: node) }
        guard Int(partition.rawValue) < context.settings.partitions else { return reply(.rejected(.failed)) }
        if applications.leads(partition) {
            return applications.receive(request, in: partition, isLocal: false, reply: reply)
        }
        guard mayRelay, let leader = connectedLeader(of: partition), leader != node else {
            return reply(.rejected(.notLeader(leader: operations.leader(of: partition))))
        }
        let deadline = context.now + Self.forwardTimeoutMilliseconds
        send(request, Call(partition: partition, node: leader, isRelayed: false, deadline: deadline, completion: reply))
    }

    /// Completes the call that the reply belongs to. Returns `false` if the reply is not for an application call.
    func receive(_ reply: PeerReply, id: UInt64, from node: NodeID) -> Bool {
        guard !calls.isEmpty, calls[id]?.node == node, let call = calls.removeValue(forKey: id) else { return false }
        switch reply {
        case .application(let response):
            if call.isRelayed, relays[call.partition] == nil {
                relays[call.partition] = (node, context.now + Self.relayLifetimeMilliseconds)
            }
            call.completion(.response(response))
        case .outcome(.rejected(let rejection)):
            relays[call.partition] = nil
            if case .notLeader(let hint) = rejection { applyLeaderHint(hint, from: node, in: call.partition) }
            call.completion(.rejected(rejection))
        default:
            call.completion(.unknown)
        }
        return true
    }

    /// Abandons calls that are past their deadline. A paused leader does not respond, so a call is also abandoned when
    /// another leader is known.
    func timeOutOverdue() {
        relays = relays.filter { context.now < $0.value.until }
        abandon(isLeaderLost: false) { context.now >= $0.deadline }
        for (id, call) in calls where !call.isRelayed {
            let isSuperseded = operations.leader(of: call.partition).map { $0 != call.node } ?? false
            if isSuperseded != (call.supersededAt != nil) { calls[id]?.supersededAt = isSuperseded ? context.now : nil }
        }
        abandon(isLeaderLost: true) {
            context.now >= ($0.supersededAt ?? context.now) + Self.supersededGraceMilliseconds
        }
    }

    func peerDisconnected(_ peer: NodeID, wasStopping: Bool) {
        relays = relays.filter { $0.value.node != peer }
        abandon(isLeaderLost: !wasStopping) { $0.node == peer }
    }

    func abandonAll() { abandon(isLeaderLost: false) { _ in true } }

    private func send(_ request: [UInt8], _ call: Call) {
        guard calls.count < context.settings.maximumOperations else { return call.completion(.rejected(.overloaded)) }
        let id = peers.newID()
        calls[id] = call
        peers.post(.request(id: id, .application(call.partition, request, mayRelay: call.isRelayed)), to: call.node)
    }

    private func applyLeaderHint(_ hint: NodeID?, from node: NodeID, in partition: PartitionID) {
        guard let hint, hint != node, hint != cluster.me else { return operations.invalidateLeader(node, partition) }
        if peers.connected.contains(hint) {
            operations.record(leader: hint, of: partition)
        } else {
            relays[partition] = (node, context.now + Self.relayLifetimeMilliseconds)
        }
    }

    private func connectedLeader(of partition: PartitionID) -> NodeID? {
        operations.leader(of: partition).flatMap { peers.connected.contains($0) ? $0 : nil }
    }

    private func nextConnectedMember(of partition: PartitionID) -> NodeID? {
        let members = (cluster.map?.partitions[Int(partition.rawValue)].members ?? []).filter(peers.connected.contains)
        roundRobinIndex = (roundRobinIndex + 1) % 1_000_000
        return members.isEmpty ? nil : members[roundRobinIndex % members.count]
    }

    private func abandon(isLeaderLost: Bool, where shouldAbandon: (Call) -> Bool) {
        guard !calls.isEmpty else { return }
        for id in calls.filter({ shouldAbandon($0.value) }).keys.sorted() {
            guard let call = calls.removeValue(forKey: id) else { continue }
            if isLeaderLost, !peers.stoppingNodes.contains(call.node) { call.onLeaderLoss() }
            call.completion(.unknown)
        }
    }
}

extension PeerReply {
    fileprivate init(_ reply: ApplicationReply) {
        switch reply {
        case .response(let bytes): self = .application(bytes)
        case .rejected(let rejection): self = .outcome(.rejected(rejection))
        case .unknown: self = .outcome(.unknown(acked: 0, required: 0))
        }
    }
}
