import KVController
import KVDocuments
import KVProtocols

@testable import KVNode
@testable import KVSimulator

/// Starts copies of one or all data directories alongside the running nodes, which must not be affected.
struct CopyFault {
    private let cluster: SimulatedCluster
    private let time: Timeline

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
    }

    func run() {
        cluster.settle()
        let originals: [NodeHost] = time.random.chance(0.5) ? cluster.hosts : [time.random.pick(cluster.hosts)]
        let copies: [NodeHost] = makeCopies(of: originals)
        let members: [NodeInfo] = cluster.controller.map?.nodes ?? []
        time.trace("fault: copies of \(originals.map(\.name)) start")
        let disconnections: Int = countDisconnections()
        for copy in copies { copy.start() }
        let isDisturbed: Bool = copies.count == 1 && time.random.chance(0.6)
        if isDisturbed { disturb(copies[0]) }

        for _ in 0..<100 where time.violations.isEmpty && !areRejected(copies) { step(copies) }
        if !areRejected(copies) { time.fail(.invariants, "the copies were not rejected and named in the status") }
        if !isDisturbed, countDisconnections() != disconnections { time.fail(.invariants, "a copy broke a link") }
        if cluster.controller.map?.nodes != members { time.fail(.invariants, "a copy changed the cluster's nodes") }

        // A rejected copy must not take the place of a node that is silent.
        originals[0].crash(downFor: 1_800_000)
        for _ in 0..<25 { step(copies) }
        if cluster.controller.map?.nodes.map(\.address) != members.map(\.address) {
            time.fail(.invariants, "a rejected copy became a member")
        }
        for copy in copies { copy.lose() }
        time.count(.rejectedCopies, copies.count)
    }

    /// The copies may be complete or lack writes, and may start with the original's boot counter, or above or below it.
    private func makeCopies(of originals: [NodeHost]) -> [NodeHost] {
        let isMoved: Bool = time.random.chance(0.6)
        let copies: [NodeHost] = originals.map { original in
            let copy = NodeHost(
                original.name, scenario: cluster.scenario, controller: cluster.controller, network: cluster.network,
                time: time)
            copy.copy = NodeHost.Copy(isMoved: isMoved, siblings: isMoved ? originals.map(\.name) : [])
            copy.drive.restore(original.drive.backUp())
            return copy
        }
        guard time.random.chance(0.5) else { return copies }
        for _ in 0..<10 { cluster.clients.sendRandomRequest(to: time.random.pick(cluster.hosts)) }
        for _ in 0..<time.random.pick([0, 1, 2]) {
            originals[0].crash(downFor: 10_000)
            time.run(for: 1_000_000)
        }
        cluster.settle()
        return copies
    }

    /// The copy reaches the peers before the controller, or reaches a controller that has no heartbeat from the
    /// original yet.
    private func disturb(_ copy: NodeHost) {
        copy.process?.isMuted = true
        for _ in 0..<8 {
            time.random.pick(cluster.hosts).process?.endpoint.resetConnection()
            time.run(for: 90_000)
        }
        time.run(for: 2_000_000)
        cluster.controller.crash()
        cluster.controller.start()
        copy.process?.isMuted = false
    }

    private func step(_ copies: [NodeHost]) {
        let processes: [NodeProcess] = copies.compactMap(\.process)
        // The controller cannot stop copies that find each other before they find it.
        if processes.allSatisfy(\.hasReachedController), let process = processes.first {
            process.requireNoWrite(to: cluster.scenario.keys[0], partitions: cluster.scenario.partitions)
        }
        if processes.allSatisfy(\.exchange.copyGuard.isCopy) {
            cluster.clients.sendRandomRequest(to: time.random.pick(cluster.hosts))
        }
        time.run(for: 90_000)
        for process in cluster.hosts.compactMap(\.process) {
            if let reason = process.core.cluster.rejectionReason {
                time.fail(.invariants, "\(process.name): \(reason)")
            }
        }
    }

    private func areRejected(_ copies: [NodeHost]) -> Bool {
        copies.allSatisfy { $0.process?.exchange.copyGuard.isCopy == true }
            && cluster.controller.call { $0.health().reasons.contains { $0.contains("runs on a copy") } } == true
    }

    private func countDisconnections() -> Int {
        cluster.hosts.reduce(0) { $0 + ($1.process?.endpoint.disconnections ?? 0) }
    }
}
