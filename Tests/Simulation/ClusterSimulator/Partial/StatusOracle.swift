import KVDocuments
import KVProtocols

@testable import KVController
@testable import KVSimulator

/// Compares the outcomes of a `SteadyTraffic` with the controller's status after each tick, or with every node's status
/// if there is no controller.
final class StatusOracle {
    /// Empty until a fault begins.
    var culprits: [String] = []
    private var isRunning = true
    private unowned let cluster: SimulatedCluster
    private let traffic: SteadyTraffic
    private let time: Timeline

    init(_ cluster: SimulatedCluster, _ traffic: SteadyTraffic) {
        self.cluster = cluster
        self.traffic = traffic
        time = cluster.time
    }

    func start() {
        let other = cluster.controller.afterTick
        cluster.controller.afterTick = { [self] core in
            other(core)
            if isRunning { check(core.snapshot(), isSettled: core.view.now - core.view.startedAt > 2_000) }
        }
        time.every(500_000) { [self] in
            for host in cluster.controller.embedded where isRunning && time.now > host.process.respondedAt + 8_000_000 {
                host.standbyState().map { check(standby: $0, of: host) }
            }
        }
    }

    func stop() { isRunning = false }

    /// Whether the failures have lasted for 10 s without a pause of more than 3 s, and were still occurring when the
    /// last heartbeats were sent.
    private func keepComing(_ failures: [SteadyTraffic.Failure]) -> Bool {
        let failures = failures.prefix { time.now - $0.at > 600_000 }
        guard let last = failures.last?.at, time.now - last < 1_500_000 else { return false }
        var first = last
        for failure in failures.reversed() where first - failure.at <= 3_000_000 { first = failure.at }
        return last - first >= 10_000_000
    }

    private func check(_ state: StateDocument, isSettled: Bool) {
        let (health, codes) = (state.health, state.health.reasonCodes)
        func fail(_ text: String) {
            time.fail(.health, "\(text), but the status is \(health.verdict): \(health.reasons)")
        }
        guard !culprits.isEmpty else {
            time.count(.judgedCalm)
            return health.verdict == .ok ? () : fail("the cluster is healthy")
        }
        if codes.contains(.requestsFailing), time.now > (traffic.failures.last?.at ?? 0) + 20_000_000 {
            fail("no request has failed lately")
        }
        guard keepComing(traffic.failures) else { return }
        time.count(.judgedFailures)
        if codes == [.requestsFailing] { time.count(.failuresWithoutCondition) }
        if health.verdict == .ok { return fail("requests keep failing") }
        guard isSettled else { return }
        if !culprits.contains(where: health.reasons.joined().contains) { fail("the fault is at \(culprits)") }
        // A partition that fails at a node reported as down or isolated may still be served by the other nodes.
        let excused = state.nodes.filter {
            [.down, .failed].contains($0.state) || $0.reasonCodes?.contains(.isolated) == true
        }.map(\.name)
        for row in state.partitions where row.reads == true && row.writes == true {
            if keepComing(traffic.failures.filter { $0.partition == row.partition && !excused.contains($0.node) }) {
                fail("partition \(row.partition) is not counted although its requests keep failing")
            }
        }
    }

    private func check(standby state: StateDocument, of host: EmbeddedHost) {
        let (health, name) = (state.health, host.process.name)
        time.count(.judgedStandbys)
        if health.verdict == .ok { time.fail(.health, "\(name) has no controller, but reports ok") }
        let isPeerServed = cluster.controller.embedded.contains { peer in
            let id = host.status.map?.node(named: peer.process.name)?.id
            return id.map(host.status.connectedPeers.contains) == true
                && time.now < peer.process.respondedAt + 1_000_000
                && time.now > peer.process.searchedAt + 5_000_000
        }
        guard isPeerServed else { return }
        time.count(.partialViews)
        if !health.reasonCodes.contains(.partialView) || health.verdict == .failed || health.advice != nil {
            time.fail(.health, "a peer of \(name) has a controller, but \(name) reports \(health)")
        }
    }
}
