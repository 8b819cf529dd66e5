import KVDocuments
import KVProtocols

/// Decides which nodes' responses a recovery trusts: the responses of members, and of the nodes that the operator names
/// with `--include`.
///
/// The reported maps are processed in ascending order of epoch, and a map is accepted only if the last accepted map
/// lists the node that reported it. A removed node therefore cannot gain trust by claiming a newer map: a member's map
/// excludes the node before the node's own map is considered.
struct Vetting {
    /// A node that sends heartbeats.
    struct Sender {
        var heartbeat: Heartbeat
        var standing: Standing
        /// When the heartbeat arrived, in monotonic milliseconds.
        var receivedAt: Int
    }

    /// A sender that is not trusted.
    struct Outsider {
        let heartbeat: Heartbeat
        /// The partitions for which the sender claims to have records.
        let claimedPartitions: [Int]
        /// Whether the operator must include or exclude the sender before the recovery can run.
        let needsDecision: Bool
        /// Whether the sender is to be recorded as a removed node.
        let hasLeft: Bool
    }

    let trustedResponses: [String: RecoveryRound.Response]
    /// The newest trusted map.
    let map: ClusterMap?
    /// The untrusted senders, sorted by name.
    let outsiders: [Outsider]

    /// Sorts the nodes into trusted nodes and outsiders.
    /// - Parameter controllerMap: the controller's map, if it belongs to the cluster that is being recovered.
    init(_ round: RecoveryRound, senders: [Sender], controllerMap: ClusterMap?) {
        let request: RecoveryRequest = round.request
        // Raise the limit on epochs if the controller's map or this round's fence is already near or above it. That can
        // happen because every recovery, including this one, chooses a fence far above the highest reported epoch.
        let ceiling: UInt64 = max(
            CounterRange.plausibleLimit, max(round.fenceEpoch, controllerMap?.epoch ?? 0) + 1 << 32)
        let candidates: [String: RecoveryRound.Response] = round.responses.filter { name, response in
            request.included.contains(name)
                || !request.excluded.contains(name) && Self.isPlausible(response, upTo: ceiling)
        }
        func members(of map: ClusterMap?) -> [String: RecoveryRound.Response] {
            candidates.filter { name, response in
                if request.included.contains(name) { return true }
                guard let map else { return response.standing.permits(.reportState) }
                return response.heartbeat.credential.standing(among: map.nodes).permits(.participate)
                    && !map.containsNodeDropped(by: response.heartbeat)
            }
        }
        var (trustedResponses, map): ([String: RecoveryRound.Response], ClusterMap?) = (
            members(of: controllerMap), controllerMap
        )
        // If no member of the controller's map responds, fall back on the configuration to decide which nodes to trust.
        if trustedResponses.keys.allSatisfy(request.included.contains) { trustedResponses = members(of: nil) }
        while let next = Self.map(after: map?.epoch ?? 0, in: trustedResponses) {
            trustedResponses = members(of: next)
            map = next
        }
        self.trustedResponses = trustedResponses
        self.map = map
        outsiders = senders.filter { trustedResponses[$0.heartbeat.name] == nil && $0.heartbeat.mapEpoch > 0 }
            .compactMap {
                Self.outsider($0, round, map)
            }
    }

    /// The reported map with the lowest epoch above `epoch`.
    private static func map(after epoch: UInt64, in responses: [String: RecoveryRound.Response]) -> ClusterMap? {
        responses.sorted { $0.key < $1.key }.compactMap(\.value.holdings.map).filter { $0.epoch > epoch }.min {
            $0.epoch < $1.epoch
        }
    }

    private static func isPlausible(_ response: RecoveryRound.Response, upTo ceiling: UInt64) -> Bool {
        let holdings: Holdings = response.holdings
        let memberships: [Membership] = (holdings.map?.partitions ?? []) + holdings.partitions.map(\.membership)
        let ids: [NodeID] = memberships.flatMap(\.everyone) + (holdings.map?.nodes.map(\.id) ?? [])
        return memberships.reduce(holdings.highest) { max($0, $1.highestEpoch) } <= ceiling
            && ids.reduce(response.heartbeat.node, max) <= CounterRange.plausibleNodeLimit
    }

    /// Classifies an untrusted sender. Returns `nil` for a member that has merely not responded.
    private static func outsider(_ sender: Sender, _ round: RecoveryRound, _ map: ClusterMap?) -> Outsider? {
        let (heartbeat, name): (Heartbeat, String) = (sender.heartbeat, sender.heartbeat.name)
        let holdings: Holdings? = round.responses[name]?.holdings
        let isExcluded: Bool = round.request.excluded.contains(name)
        let isListed: Bool = map?.node(named: name) != nil
        guard isExcluded || holdings != nil || !isListed else { return nil }
        let allPartitions: Range<Int> = 0..<(map?.partitions.count ?? 1)
        let reported: [Int]? = holdings?.partitions.filter(\.hasRecords).map { Int($0.partition.rawValue) }
        let claimedPartitions: [Int] =
            reported?.filter { map == nil || allPartitions.contains($0) } ?? Array(allPartitions)
        // If a recovery has dropped the node, the loss of its data was already accepted. The operator must decide again
        // only if the node has diverged, that is, may have accepted writes since.
        let isDropped: Bool = map?.hasDroppedSender(heartbeat) == true
        let isBarred: Bool =
            sender.standing == .barred && !isListed || isDropped && map?.hasDiverged(from: heartbeat) == false
        // Without a trusted map, even a node without records can supply one, but a node with failed storage cannot.
        let isUseful: Bool = map == nil ? !round.failedNodes.contains(name) : !claimedPartitions.isEmpty
        return Outsider(
            heartbeat: heartbeat, claimedPartitions: claimedPartitions,
            needsDecision: !isExcluded && !isBarred && isUseful,
            hasLeft: !isListed && !isDropped && (isExcluded || heartbeat.mapEpoch <= map?.epoch ?? 0))
    }

    var undecidedOutsiders: [Outsider] { outsiders.filter(\.needsDecision) }

    /// Checks that the operator has included or excluded every outsider that needs a decision.
    /// - Throws: `.conflict` while a decision is missing.
    func requireDecisions(_ request: RecoveryRequest) throws(ControllerError) {
        let names: [String] = undecidedOutsiders.map(\.heartbeat.name)
        guard let first = names.first else { return }
        let steps: [String] = PlanAdvice.stepsForUnverifiedNode(named: first, in: request).flatMap { step in
            step.commands.map { "\(step.text): `\($0.run)`." }
        }
        throw ControllerError(
            .conflict,
            "Cannot recover: these nodes claim to have data, but cannot be verified as members: "
                + "\(names.joined(separator: ", ")). \(steps.joined(separator: " "))")
    }
}
