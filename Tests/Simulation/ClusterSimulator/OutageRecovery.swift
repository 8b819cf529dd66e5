import KVDocuments
import KVProtocols

@testable import KVController
@testable import KVNode
@testable import KVSimulator

/// Acts as the operator of a cluster that has lost a quorum: checks the plan's statement about data loss, and applies a
/// plan that claims none. The clients' history then shows whether that claim was true.
struct OutageRecovery {
    private let cluster: SimulatedCluster
    private let outage: OutageFault
    private let time: Timeline

    init(_ cluster: SimulatedCluster, _ outage: OutageFault) {
        self.cluster = cluster
        self.outage = outage
        time = cluster.time
    }

    func run(_ victims: [NodeHost], _ kind: OutageFault.Kind) {
        guard time.violations.isEmpty, cluster.controller.call({ $0.health().verdict }) == .failed,
            kind == .cutOff || kind == .wipe || victims.allSatisfy({ $0.process == nil })
        else { return }
        guard let plan = cluster.recover(RecoveryRequest(isDryRun: true)), let map = cluster.controller.map else {
            return time.fail(.liveness, "there is no recovery plan")
        }
        let intact = map.nodes.filter { node in !victims.contains { $0.name == node.name } }.map(\.id)
        let atRisk = outage.partitionsAtRisk(of: Set(map.partitions.flatMap(\.everyone)).subtracting(intact))
        if plan.incomplete != atRisk { time.fail(.health, "writes may be lost in \(atRisk), but the plan is \(plan)") }
        guard plan.incomplete.isEmpty else { return time.count(.plannedLosses) }
        var request = RecoveryRequest()
        // If the recovery needed no confirmation, the nodes that are cut off would return the overwritten values.
        if cluster.recover(request) == nil {
            for host in victims where plan.nodesToStop.contains(host.name) && kind == .cutOff {
                host.crash(downFor: 600_000_000)
            }
            request.stopped = plan.nodesToStop
            guard cluster.recover(request) != nil else {
                return time.fail(.liveness, "the confirmed recovery was rejected")
            }
        } else if kind == .cutOff, !plan.nodesToStop.isEmpty {
            return time.fail(.health, "\(plan.nodesToStop) still run, but the recovery needed no confirmation")
        }
        for host in victims where plan.nodesToStop.contains(host.name) { host.drive.isAbandoned = true }
        time.count(.replacements)
        for _ in 0..<10 where outage.attempt("probe", writing: true).contains(false) { time.run(for: 500_000) }
        if outage.attempt("kept", writing: false).contains(false) { time.fail(.liveness, "the recovery did not help") }
        let survivors = cluster.hosts.filter { host in !victims.contains { $0 === host } }
        for (hosts, isWriting) in [(survivors, false), (survivors, true), (victims, false)] {
            cluster.clients.probe(writing: isWriting, through: hosts)
            time.run(for: 1_000_000) { cluster.clients.overdue.isEmpty }
        }
    }
}
