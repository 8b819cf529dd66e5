import KVPeers
import KVProtocols
import KVReplication

@testable import KVNode
@testable import KVSimulator

/// A leader is isolated, and takes a cut before it has noticed. The other replicas could have replaced it by then.
enum IsolatedCutChecks {
    private final class Response: @unchecked Sendable {
        var passed: [PartitionID]?
    }

    static var all: [Check] { [Check("isolated-leader-takes-no-cut", onlyAConfirmedLeaderPassesACut)] }

    private static func onlyAConfirmedLeaderPassesACut() throws {
        for seed: UInt64 in 0..<4 {
            let time = try SimulatedCluster.run(seed: seed) { try cutAroundIsolation(with: ListingProbe($0)) }
            try expect(time.violations.isEmpty, "seed \(seed): \(time.violations)")
        }
    }

    private static func cutAroundIsolation(with probe: ListingProbe) throws {
        let (cluster, key) = (probe.cluster, Key(unchecked: Array("key".utf8)))
        let partition: PartitionID = probe.partition(of: key)
        guard let leader = probe.leader(of: key) else { throw CheckFailure(description: "the key has no leader") }
        // A slow message can break a hold.
        let passesWithLinks: Bool = (0..<10).contains { _ in cut(partition, at: leader, probe.time) == [partition] }
        try expect(passesWithLinks, "no cut passes although the links work")

        for other in cluster.hosts where other !== leader {
            cluster.network.cut(from: leader.name, to: other.name, for: 3_000_000)
            cluster.network.cut(from: other.name, to: leader.name, for: 3_000_000)
        }
        try expect(cut(partition, at: leader, probe.time) == [], "the isolated leader has passed a cut")
        cluster.network.heal()
    }

    /// Returns the partitions that have passed; `nil` if the attempt does not end.
    private static func cut(_ partition: PartitionID, at host: NodeHost, _ time: Timeline) -> [PartitionID]? {
        let response = Response()
        host.process?.put(
            .perform { core in
                guard let core else { return }
                let cuts: CutCoordinator = core.listings.cuts
                let subject = HoldSubject.page(prefix: [], after: nil, limit: 10, values: true, ListTrimming())
                cuts.attempt(cuts.requests.leaders(of: [partition]), subject, deadline: core.context.now + 1_000) {
                    response.passed = $0.passed.map(\.partition)
                }
            })
        time.run(for: 2_000_000) { response.passed != nil }
        return response.passed
    }
}
