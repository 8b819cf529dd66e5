import KVDocuments
import KVProtocols
import Testing

@testable import KVController

/// When a node may give up its data.
@Suite struct SparingTests {
    private func obstacle(
        members: [String] = ["a", "b", "c"], previous: [String]? = nil, synced: Bool = true, lagging: [String] = [],
        working: [String] = ["b", "c"], quorum: Quorum = Quorum(write: 2, read: 2)
    ) -> String? {
        let partition = PartitionsDocument.Partition(
            partition: 7, epoch: 1, members: members, previous: previous, leader: nil, synced: synced, lagging: lagging,
            state: .ok, progress: nil)
        let states = [("a", "down")] + ["b", "c", "d"].map { ($0, working.contains($0) ? "up" : "down") }
        return state(partitions: [partition], states: states).obstacle(toSparing: "a") { _ in quorum }
    }

    private func state(
        verdict: HealthDocument.Verdict = .ok, reasons: [String] = [], alarm: [String]? = nil, storable: Bool = true,
        partitions: [PartitionsDocument.Partition] = [], states: [(String, String)]
    ) -> StateDocument {
        let health = HealthDocument(
            verdict: verdict, reasons: reasons, notes: [], cluster: "demo", mapEpoch: 7,
            nodes: .init(up: 2, down: 1, total: 3), partitions: PartitionCountsDocument(), alarm: alarm,
            storable: storable, recoveryNeeded: false)
        let nodes = states.map { NodeDocument(name: $0, state: .init(rawValue: $1), reasons: [], weight: 1) }
        return StateDocument(
            health: health, nodes: NodesDocument(nodes: nodes),
            partitions: PartitionsDocument(summary: PartitionCountsDocument(), work: [], partitions: partitions))
    }

    @Test func `nothing is in the way while all others are complete`() {
        #expect(obstacle() == nil)
        #expect(obstacle(lagging: ["a"], working: ["b", "c", "d"]) == nil)
        #expect(obstacle(members: ["b", "c"], synced: false, working: []) == nil, "a partition of others")
    }

    @Test func `what the others lack is in the way`() {
        #expect(obstacle(working: ["c"])?.contains("b, which holds partition 7, is not up") == true)
        #expect(obstacle(lagging: ["c"])?.contains("c lags") == true)
        #expect(obstacle(synced: false)?.contains("compared") == true)
        #expect(obstacle(previous: ["a", "b"])?.contains("moved") == true)
    }

    @Test func `two members can't do without one of them`() {
        #expect(obstacle(members: ["a", "b"])?.contains("too few") == true)
        #expect(obstacle(members: ["a"])?.contains("too few") == true)
        #expect(obstacle(quorum: Quorum(write: 3, read: 1))?.contains("too few") == true, "writes need all three")
    }

    // MARK: What the controller knows of itself

    private func complaint(
        verdict: HealthDocument.Verdict = .ok, reasons: [String] = [], alarm: [String]? = nil, storable: Bool = true,
        states: [(String, String)] = [("a", "down"), ("b", "up"), ("c", "up")]
    ) -> String? {
        let partition = PartitionsDocument.Partition(
            partition: 0, epoch: 1, members: ["b", "c"], previous: nil, leader: "b", synced: true, lagging: [],
            state: .ok, progress: nil)
        return state(
            verdict: verdict, reasons: reasons, alarm: alarm, storable: storable, partitions: [partition],
            states: states
        ).obstacle(toSparing: "a") { _ in Quorum(write: 2, read: 2) }
    }

    @Test func `a cluster that serves without this node is no obstacle`() {
        #expect(complaint() == nil)
        #expect(complaint(verdict: .degraded, reasons: ["a is down"]) == nil)
    }

    @Test func `a cluster that has not begun, or does not serve, is one`() {
        #expect(complaint(verdict: .starting) == "the cluster is starting")
        let failed = complaint(verdict: .failed, reasons: ["2 partitions have too few live members", "more"])
        #expect(failed == "the cluster is failed: 2 partitions have too few live members")
        let none = state(states: [("a", "down"), ("b", "up")]).obstacle(toSparing: "a") { _ in .recovery }
        #expect(none?.contains("no cluster map") == true)
    }

    @Test func `a controller that does not keep what it learns is one`() {
        #expect(complaint(verdict: .degraded, storable: false)?.contains("can't store") == true)
    }

    @Test func `lost nodes that nobody replaces are one`() {
        let reason = complaint(verdict: .degraded, alarm: ["b", "d"])
        #expect(reason?.contains("b, d were lost at once") == true)
    }

    @Test func `a node that the controller does not know, or refuses, keeps its data`() {
        for states in [[("a", "waiting"), ("b", "up")], [("a", "failed"), ("b", "up")], [("b", "up")]] {
            #expect(complaint(states: states)?.contains("no member a") == true)
        }
    }
}
