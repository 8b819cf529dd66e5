import KVProtocols
import KVReplication
import Testing

@testable import KVNode

@Suite struct QuarantineFollowUpTests {
    private let all = [PartitionID(1), PartitionID(2)]

    @Test func `a second quarantine within an hour triggers one check of all replicas`() {
        var followUp = QuarantineFollowUp()
        let checks = [0, 3_600_000, 3_600_001, 3_600_002, 3_600_003].map { (now: UInt64) in
            followUp.recordQuarantine(now: now)
            return followUp.takeChecks(of: all)
        }
        #expect(checks == [[], [], all, [], []])
        followUp.update(isChecking: { $0 == all[0] }, isMoving: { _ in false })
        #expect(followUp.checking == [all[0]])
        followUp.update(isChecking: { _ in false }, isMoving: { _ in false })
        #expect(followUp.isIdle)
    }

    @Test func `a node reports its rebuild until the move has ended`() throws {
        let node = try SteppedCore(members: [1, 2, 3])
        func codes(after input: Input) -> [String] {
            node.core.replicas.step(SteppedCore.partition, input)
            node.run(for: 100)
            return node.core.report().storageReasons.map(\.code.rawValue)
        }
        let members = Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])
        let evicting = try #require(members.moving(to: [NodeID(2), NodeID(3)]))
        let rejoining = try #require(evicting.finishingMove().moving(to: members.members))
        #expect(codes(after: .corrupt) == ["replica_quarantined"])
        #expect(codes(after: .membership(evicting)) == ["replica_quarantined"])
        #expect(codes(after: .membership(rejoining)) == ["replicas_rebuilding"])
        #expect(codes(after: .membership(rejoining.finishingMove())) == [])
    }

    @Test func `a full disk reports the old data that uses its space`() throws {
        var report = try SteppedCore().core.report()
        #expect(report.health(oldData: ["/data/.kv-old-lmdb"]).reasons == [])
        report.degradation = StorageError(.full, "the disk is nearly full")
        #expect(report.health(oldData: ["/data/.kv-old-lmdb"]).reasons.first?.contains(".kv-old-lmdb takes") == true)
    }
}
