import KVProtocols
import KVPeers
import KVReplication
import Testing

@testable import KVNode
@testable import KVStorage

@Suite struct RollbackTests {
    private let first = NodeID(2)
    private let second = NodeID(3)

    private func mark(boot: UInt64, nonce: UInt64? = nil, _ position: UInt64) -> JournalMark {
        JournalMark(node: NodeID(1), incarnation: 5, boot: boot, nonce: nonce ?? boot, position: position)
    }

    /// Boot n starts at position 100 n.
    private func history(_ boots: ClosedRange<UInt64>) -> JournalHistory {
        boots.reduce(into: JournalHistory()) { $0.recordStart(boot: $1, nonce: $1, journalPosition: 100 * $1) }
    }

    @Test func restartsDoNotHideLostEntries() {
        #expect(history(1...9).contains(mark(boot: 1, 200), durable: 950))
        #expect(!history(1...9).contains(mark(boot: 1, 201), durable: 950))
    }

    @Test func aReusedOrHigherBootCounterIsARollback() {
        for lost in [mark(boot: 2, nonce: 7, 201), mark(boot: 3, nonce: 7, 301), mark(boot: 4, 1)] {
            #expect(!history(1...3).contains(lost, durable: 350))
        }
    }

    /// This happens when a virtual machine is reverted together with its memory.
    @Test func theCurrentProcessCanBeBehindItsOwnMark() {
        #expect(history(1...3).contains(mark(boot: 3, 350), durable: 350))
        #expect(!history(1...3).contains(mark(boot: 3, 351), durable: 350))
    }

    @Test func unrecordedAndForgottenStartsAreNotRollbacks() {
        #expect(history(4...4).contains(mark(boot: 2, 300), durable: 400))
        #expect(history(1...100) == history(37...100))
        #expect(history(1...100).contains(mark(boot: 1, 200), durable: 10_000))
    }

    @Test func aNewIDOrIncarnationVoidsAMark() {
        func identity(_ node: UInt32, _ incarnation: UInt64) -> NodeIdentity {
            NodeIdentity(cluster: 7, node: NodeID(node), name: "a", incarnation: incarnation, boot: 9)
        }
        #expect(
            [identity(1, 5), identity(2, 5), identity(1, 6)].map(mark(boot: 1, 1).belongs) == [true, false, false])
    }

    @Test func aNodeVotesOnceAllPeersHaveAcceptedIt() {
        var gate = StartGate(peers: [first, second], now: 0)
        gate.recordConfirmation(from: first, now: 1)
        #expect(!gate.allowsVotes(with: first, now: 1) && !gate.allowsElections(now: 1))
        gate.recordConfirmation(from: second, now: 2)
        #expect(gate.allowsVotes(with: first, now: 2) && gate.allowsElections(now: 2))
    }

    @Test func theWaitForSilentPeersStartsWithTheFirstResponse() {
        var gate = StartGate(peers: [first, second], now: 0)
        #expect(gate.allowsElections(now: StartGate.peerTimeout))
        gate.recordConfirmation(from: first, now: 9_000)
        #expect(!gate.allowsVotes(with: first, now: 8_999 + StartGate.peerTimeout))
        #expect(gate.allowsVotes(with: first, now: 9_000 + StartGate.peerTimeout))
        #expect(!gate.allowsVotes(with: second, now: 99_000))
    }

    @Test func controllerConfirmationEndsTheWaitButEachPeerMustStillAccept() {
        var gate = StartGate(peers: [first, second], now: 0)
        gate.recordControllerConfirmation()
        gate.recordConfirmation(from: first, now: 0)
        #expect(gate.allowsVotes(with: first, now: 0) && !gate.allowsVotes(with: second, now: 0))
    }

    @Test func theSystemPartitionWaitsLongerButOnlyForItsOwnReplicas() {
        var gate = StartGate(peers: [first, second], now: 0)
        gate.recordConfirmation(from: first, now: 1)
        let votes = [([first], 1), ([first, second], 3_000), ([first, second], 3_001)] as [([NodeID], UInt64)]
        let allowed = votes.map { vote in gate.allowsSystemVotes(among: vote.0, now: vote.1) }
        #expect(allowed == [true, false, true])
    }

    @Test func newNodesDoNotWait() {
        let gate = StartGate(peers: nil, now: 0)
        #expect(gate.allowsElections(now: 0) && gate.allowsVotes(with: first, now: 0))
    }

    private func mapAfterMove(from old: UInt32, to new: UInt32) throws -> ClusterMap {
        let move = try #require(Membership(initial: [NodeID(old)]).moving(to: [NodeID(new)]))
        var map = ClusterMap.of([move.finishingMove()])
        (map.epoch, map.level) = (9, ClusterLevel.newest)
        return map
    }

    @Test func aPeersConfirmationDoesNotLetAMapWipeAPartition() throws {
        var saved = ClusterMap.of([Membership(initial: [NodeID(1)])])
        saved.level = ClusterLevel.newest
        let node = try SteppedCore(savedMap: saved)
        #expect(node.outcome(of: .put("key", bytes: 1))?.isApplied == true)
        _ = node.core.rollbackGuard.receive(.lastKnownMark(nil), from: first)
        let relayed = try mapAfterMove(from: 1, to: 2)
        try #require(node.core.cluster.adopt(relayed))
        node.core.replicas.install(relayed)
        node.run(for: 5_000)
        #expect(node.storage.digest(of: SteppedCore.partition) != PartitionDigest())

        node.core.rollbackGuard.recordControllerConfirmation()
        node.run(for: 5_000)
        #expect(node.storage.digest(of: SteppedCore.partition) == PartitionDigest())
    }

    @Test func aRestartDoesNotApplyASavedMapBeforeTheControllerHasAcceptedTheNode() throws {
        let saved = try mapAfterMove(from: 2, to: 1)
        let node = try SteppedCore(members: [2], savedMap: saved)
        node.run(for: 5_000)
        #expect(node.storage.state(of: SteppedCore.partition) == .empty)

        node.core.rollbackGuard.recordControllerConfirmation()
        node.run()
        #expect(node.storage.state(of: SteppedCore.partition).membership == saved.partitions[0])
    }
}
