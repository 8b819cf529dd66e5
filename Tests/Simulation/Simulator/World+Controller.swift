import KVPlacement
import KVProtocols
import KVReplication

/// Moves, either at random or from the real planner.
extension World {
    func reconfigure() {
        let size = random.chance(0.15) ? max(1, profile.policy.replicas - 1) : profile.policy.replicas
        let target = Array(random.shuffled(profile.nodes).prefix(size))
        let quorum = options.weather == .quorums && random.chance(0.7) ? randomQuorum() : nil
        guard !published.isJoint || random.chance(0.3), let next = published.moving(to: target, quorum: quorum),
            isPossible(next)
        else { return }
        publish(next)
    }

    /// The sizes range from a write quorum of one replica to a write quorum of all replicas.
    private func randomQuorum() -> Quorum {
        Quorum(write: Int(random.below(4)) + 1, read: Int(random.below(4)) + 1)
    }

    /// Whether quorums can be reached without the nodes whose disks are lost.
    private func isPossible(_ membership: Membership) -> Bool {
        guard lostNode != nil else { return true }
        let live = membership.everyone.filter { !node($0).isGone }
        return membership.canWork(with: live, policy: profile.policy)
    }

    func publish(_ membership: Membership) {
        published = membership
        report.metrics.rememberships += 1
        hash.add(membership.epoch)
        note("the controller publishes \(TraceFormat.text(membership))")
        for node in profile.nodes where random.chance(0.6) || isCalm {
            let late: UInt64 = random.chance(0.2) && !isCalm ? random.below(2_000_000) : random.below(5_000)
            queue.schedule(.install(node, membership), at: now + late)
        }
    }

    /// Every node reports its leadership to the controller, and receives the newest membership.
    func heartbeats() {
        queue.schedule(.heartbeats, at: now + 500_000)
        if isCalm { replaceLost() }
        if options.weather != .controller, let next = rebuild.evictionMembership(), isPossible(next),
            isCalm || random.chance(0.5)
        {
            publish(next)
        }
        for node in profile.nodes {
            guard let machine = nodes[index(node)].process?.machine, isCalm || random.chance(0.7) else { continue }
            let membership = machine.state.membership
            let delay: UInt64 = isCalm ? 500 : random.below(300_000)
            let isControlled = options.weather == .controller
            if machine.isLeading || isControlled {
                let report = SimulatedController.Report(
                    membership: membership, ballot: machine.leadingBallot, isSynced: machine.isSynced,
                    lagging: machine.lagging, isHealthy: !self.node(node).isFailed, isQuarantined: machine.isQuarantined
                )
                queue.schedule(.heartbeat(from: node, report), at: now + delay)
            }
            if !isControlled, membership.epoch < published.epoch {
                queue.schedule(.install(node, published), at: now + 2 * delay)
            }
        }
    }

    /// When faults have ended, the code that otherwise moves members at random replaces members that lost their disks.
    private func replaceLost() {
        guard options.weather != .controller, let lostNode, published.members.contains(lostNode) else { return }
        let spare = profile.nodes.filter { !published.contains($0) } + published.everyone
        let substitute = spare.first { !published.members.contains($0) && !node($0).isGone }
        let target = published.members.compactMap { $0 == lostNode ? substitute : $0 }
        if let next = published.moving(to: target), isPossible(next) { publish(next) }
    }

    func heard(from node: NodeID, _ report: SimulatedController.Report) {
        guard options.weather == .controller else {
            let epoch = report.membership.epoch
            guard report.isSynced, published.isJoint, published.epoch == epoch else { return }
            guard rebuild.mayFinish(under: .init(epoch: epoch, isSynced: true, node: node, lagging: report.lagging))
            else { return }
            return publish(
                rebuild.membershipAfterMove(replicas: profile.policy.replicas, mayRejoin: rebuild.corruptNodes.contains)
            )
        }
        guard controller.isUp else { return }
        controller.heard(from: node, report, now: now)
        if controller.isRolledBack {
            // An operator notices, and restores the newest disk.
            note("the controller knows less than \(node)")
            queue.schedule(.controllerRestart(map: published), at: now + 1_000_000)
            controller.isUp = false
        } else if report.membership.epoch < controller.map.epoch {
            queue.schedule(.install(node, controller.map), at: now + 1_000 + random.below(50_000))
        }
    }

    // MARK: - The real planner

    func plan() {
        queue.schedule(.plan, at: now + 250_000)
        guard controller.isUp, let next = controller.plan(now: now) else { return }
        // After a restart with an older disk, the controller may only wait until a node reports a newer map, because
        // one epoch must not identify two memberships.
        guard controller.map == published else { return }
        controller.map = next
        publish(next)
    }

    func restartController(_ map: Membership) {
        note("the controller starts with \(TraceFormat.text(map))")
        controller.restart(map: map, nodes: profile.nodes, now: now)
    }

    /// Joins, drains, leaves, and the controller's own crashes.
    func disturbController(_ kind: Fault, _ node: NodeID) {
        switch kind {
        case .join:
            guard profile.nodes.count < profile.policy.replicas + 3 else { return }
            let number = NodeID(UInt32(nodes.count + 1))
            note("\(number) joins")
            addNode(number, PartitionState(membership: .none, promised: .zero, purgeEpoch: 0))
            profile.nodes.append(number)
            controller.watch(number, now: now)
            start(number)
        case .drain:
            if controller.draining.contains(node) {
                note("\(node) drains no longer")
                controller.draining.removeAll { $0 == node }
            } else if profile.nodes.count - controller.draining.count > profile.policy.replicas {
                note("\(node) drains")
                controller.draining.append(node)
            }
        case .leave:
            guard controller.draining.contains(node), !published.contains(node),
                published.members.allSatisfy({ self.node($0).turn.store.state.membership == published })
            else { return }
            note("\(node) leaves")
            crash(node)
            nodes[index(node)].isGone = true
            profile.nodes.removeAll { $0 == node }
            controller.forget(node)
        default:
            guard controller.isUp else { return }
            controller.isUp = false
            note("the controller crashes")
            let isRolledBack = random.chance(0.2)
            let map = isRolledBack ? controllerBackup ?? controller.map : controller.map
            controllerBackup = controller.map
            queue.schedule(.controllerRestart(map: map), at: now + random.around(1_500_000))
        }
    }
}
