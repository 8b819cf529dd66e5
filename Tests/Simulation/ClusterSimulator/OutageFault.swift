import KVDocuments
import KVProtocols
import KVReplication

@testable import KVController
@testable import KVNode
@testable import KVSimulator

/// Takes any number of nodes out of a converged cluster, waits until the reported health has settled, and compares it
/// with the outcomes of requests. In the profile `policies`, the operator may then continue without those nodes.
final class OutageFault {
    enum Kind: CaseIterable { case crash, powerCut, stop, isolation, hungDisk, cutOff, wipe }

    private static let forever: UInt64 = 600_000_000

    private unowned let cluster: SimulatedCluster
    private let time: Timeline
    private let victims: [NodeHost]
    private let kind: Kind
    private var mayRecover: Bool { cluster.scenario.profile == .policies }

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
        let hosts = time.random.shuffled(cluster.hosts.filter { !$0.isLost })
        victims = Array(hosts.prefix(time.random.chance(0.5) ? 1 : 1 + time.random.below(hosts.count - 1)))
        kind = time.random.pick(cluster.scenario.profile == .policies ? Kind.allCases : Array(Kind.allCases.prefix(5)))
    }

    func run() {
        guard time.violations.isEmpty else { return }
        if attempt("kept", writing: true).contains(false) { time.fail(.liveness, "a write failed before the outage") }
        time.run(for: 1_000_000)
        var tolerated = cluster.controller.call { $0.health().redundancy?.nodeFailures } ?? nil
        if mayRecover, kind != .wipe, time.random.chance(0.4) {
            cluster.changePolicy()
            time.run(for: time.duration(120, 300))
            tolerated = nil
        }
        // A wipe is within the fault model only while another replica has every write.
        guard kind != .wipe || partitionsAtRisk().isEmpty else { return }
        time.trace("outage: \(kind) of \(victims.map(\.name))")
        let ballots = leadingBallots
        victims.forEach(strike)
        // A sync that has already begun would still store the next writes.
        if kind == .hungDisk { time.run(for: 200_000) }
        let acknowledged = attempt("probe", writing: true)
        if kind == .hungDisk { requireIncompleteReplicas(where: acknowledged, under: ballots) }
        if let report = settledReport() { compare(report, tolerated: tolerated) }
        if mayRecover, ![.isolation, .hungDisk].contains(kind) { OutageRecovery(cluster, self).run(victims, kind) }
        cluster.network.heal()
        for host in victims {
            host.drive.faults = Drive.Faults()
            host.process?.isMuted = false
            // The completion of a hung sync is already in the event queue.
            if kind == .hungDisk || kind == .stop { host.crash(downFor: 0) }
            host.start()
        }
    }

    private func strike(_ host: NodeHost) {
        switch kind {
        case .crash, .powerCut: host.crash(losesPower: kind == .powerCut, downFor: Self.forever)
        case .stop: host.restartGracefully(downFor: Self.forever)
        case .wipe: host.wipe(downFor: 100_000)
        case .hungDisk: host.drive.faults.hungWrites = time.now + Self.forever
        case .isolation, .cutOff:
            // Otherwise some heartbeats would arrive late, and the report would never settle.
            host.process?.isMuted = kind == .cutOff
            let others = cluster.scenario.names.filter { name in !victims.contains { $0.name == name } }
            for other in others + (kind == .cutOff ? [ControllerHost.name] : []) {
                cluster.network.cut(from: host.name, to: other, for: Self.forever)
                cluster.network.cut(from: other, to: host.name, for: Self.forever)
            }
        }
    }

    /// The partitions in which the victims alone could have acknowledged a write.
    func partitionsAtRisk(of ids: Set<NodeID>? = nil) -> [Int] {
        let map = cluster.controller.map!
        let ids = ids ?? Set(victims.compactMap { map.node(named: $0.name)?.id })
        return map.partitions.indices.filter { index in
            let partition = map.partitions[index]
            return [(partition.members, partition.quorum), (partition.previous, partition.previousQuorum)].contains {
                set, quorum in set.map { $0.count(where: ids.contains) >= min(quorum!.write, $0.count) } ?? false
            }
        }
    }

    // MARK: Comparing

    private var leadingBallots: [Ballot?] {
        cluster.scenario.partitionIDs.map { partition in
            cluster.hosts.compactMap { $0.process?.core.replicas[partition]?.machine.leadingBallot }.max()
        }
    }

    /// The nodes do not report their hung disks yet, so only the leaders know that these replicas lack a write.
    private func requireIncompleteReplicas(where acknowledged: [Bool], under ballots: [Ballot?]) {
        // A leader reports a lagging member after two resends, whose interval grows with `timeout_scale`.
        let resend = cluster.hosts.compactMap { $0.process?.core.context.settings.machine.retransmitTimeout }.max() ?? 0
        time.run(for: 2_500_000 + 2 * resend * 1_000)
        guard let state = report(), let map = cluster.controller.map else { return }
        let ids = victims.compactMap { map.node(named: $0.name)?.id }
        for row in state.partitions where acknowledged[row.partition] && row.previous == nil {
            // After an election, the report has not settled yet.
            guard ids.contains(where: map.partitions[row.partition].contains),
                ballots[row.partition] != nil, leadingBallots[row.partition] == ballots[row.partition]
            else { continue }
            time.count(.judgedReplicas)
            if state.health.verdict == .ok || row.redundancy?.copies == row.members.count {
                time.fail(.health, "a replica of partition \(row.partition) lacks a write, unreported: \(row)")
            }
        }
    }

    /// `nil` without a controller that has had the time to notice missing links.
    private func report() -> StateDocument? {
        cluster.controller.call { $0.view.now - $0.view.startedAt > 4_000 ? $0.snapshot() : nil } ?? nil
    }

    /// The summary includes the nodes, because a late heartbeat revives its sender for `fail_after_ms`.
    private func summary(_ state: StateDocument?) -> [String]? {
        guard let state else { return nil }
        let rows = state.partitions.map { "\($0.partition) \($0.epoch) \($0.reads!) \($0.writes!) \($0.leader ?? "")" }
        return (rows + state.nodes.filter { $0.state == .down }.map(\.name)).sorted()
    }

    /// A node that fails and is revived between two reports leaves their summaries equal, but its links are unknown.
    private var lastReturn: UInt64? {
        cluster.controller.call { $0.events().events.filter { $0.kind == .nodeReturned }.map(\.id).max() } ?? nil
    }

    private func settledReport() -> StateDocument? {
        time.run(for: 2_000_000)
        for attempt in 1...8 {
            let (before, returnBefore) = (summary(report()), lastReturn)
            time.run(for: 1_500_000)
            // Requests that have failed at some nodes stay in the report for a while.
            if let state = report(), summary(state) == before, lastReturn == returnBefore,
                attempt == 8 || !state.health.reasonCodes.contains(.requestsFailing)
            {
                return state
            }
        }
        return nil
    }

    private func compare(_ state: StateDocument, tolerated: Int?) {
        // Late heartbeats can cross a cut, and the report then describes the nodes on both sides.
        let controller = cluster.controller.leader?.process.name ?? ControllerHost.name
        let heard = cluster.hosts.filter { host in
            !cluster.network.isCut(from: host.name, to: controller)
                || state.nodes.contains { $0.name == host.name && $0.state != .down }
        }
        var (reads, writes) = (attempt("kept", writing: false, at: heard), attempt("probe", writing: true, at: heard))
        // Without a quorum, a leader that is not synced can serve only the keys that it happens to know.
        for (index, partition) in cluster.scenario.partitionIDs.enumerated() where !writes[index] {
            let machines = cluster.hosts.compactMap { $0.process?.core.replicas[partition]?.machine }
            let isReported = state.partitions.contains { $0.partition == index && $0.reads == true }
            if !isReported, !machines.contains(where: \.isSynced) { reads[index] = false }
        }
        guard summary(report()) == summary(state) else { return }
        time.count(.judgedOutages)
        if reads != writes { time.count(.readOnlyPartitions) }
        let health = state.health
        // Requests can fail at some nodes and work at others. `StatusOracle` checks that they really fail.
        let failsSomewhere = health.reasonCodes.contains(.requestsFailing)
        func agrees(_ reported: Bool?, _ works: Bool) -> Bool { reported == works || failsSomewhere && works }
        for row in state.partitions
        where !agrees(row.reads, reads[row.partition]) || !agrees(row.writes, writes[row.partition]) {
            time.fail(.health, "reads work: \(reads), writes work: \(writes), but the report is \(row)")
        }
        let counts = UnavailableDocument(
            reads: state.partitions.count { $0.reads == false }, writes: state.partitions.count { $0.writes == false })
        if health.unavailable != counts || state.partitions.count != writes.count {
            time.fail(.health, "reads work: \(reads), writes work: \(writes), but the summary is \(health)")
        }
        if !health.recoveryNeeded, (health.verdict == .failed) != writes.contains(false) {
            time.fail(.health, "writes work: \(writes), but the verdict is \(health.verdict): \(health.reasons)")
        }
        guard let tolerated, victims.count <= tolerated else { return }
        // Such a controller reaches only the victims, so no request has been sent to the nodes that should still work.
        if isOnlyControllerIsolated {
            let survivors = cluster.hosts.filter { host in !victims.contains { $0 === host } }
            writes = attempt("probe", writing: true, at: survivors)
        }
        if writes.contains(false) {
            time.fail(.health, "\(tolerated) failures were to be tolerated, but \(victims.count) stop writes")
        }
    }

    /// Whether a victim runs the active controller, and no other node has a replica of its state with which to take
    /// over.
    private var isOnlyControllerIsolated: Bool {
        kind == .isolation && cluster.controller.map?.system?.members.count == 1
            && victims.contains { $0.name == cluster.controller.leader?.process.name }
    }

    /// Sends one request per partition to every node that can reach the controller, outside the clients' history.
    /// - Parameter chosen: the nodes to send to instead.
    /// - Returns: whether any of the requests succeeded, by partition.
    func attempt(_ name: String, writing: Bool, at chosen: [NodeHost]? = nil) -> [Bool] {
        let partitions = cluster.scenario.partitionIDs
        nonisolated(unsafe) var (successes, pending) = (partitions.map { _ in false }, 0)
        let controller = cluster.controller.leader?.process.name ?? ControllerHost.name
        let hosts = chosen ?? cluster.hosts.filter { !cluster.network.isCut(from: $0.name, to: controller) }
        for (index, partition) in partitions.enumerated() {
            let key = (0...).lazy.map { Key(unchecked: Array("{\($0)}\(name)".utf8)) }
                .first { $0.partition(of: partitions.count) == partition }!
            let operation = writing ? Operation.put(key, value: [0], expiresAt: 0, .none) : .get(key)
            for process in hosts.compactMap(\.process) {
                pending += 1
                process.put(
                    .operation(partition, operation, deadline: process.deadline(after: 1_500_000)) { [time] result in
                        pending -= 1
                        switch result.outcome {
                        case .written, .value: successes[index] = true
                        case .absent: time.fail(.durability, "the acknowledged write of \(key) is lost")
                        default: break
                        }
                    })
            }
        }
        // Hung disks are checked a fixed time after these requests.
        time.run(for: 1_600_000) { pending == 0 && kind != .hungDisk }
        return successes
    }
}
