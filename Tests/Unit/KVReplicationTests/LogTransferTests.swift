import KVProtocols
import KVSimulator
import Testing

@testable import KVReplication

@Suite struct LogTransferTests {
    private let script = Script()
    private let x = Key(unchecked: [120])
    private let y = Key(unchecked: [121])

    /// Starts a watch and commits a transaction, which a new leader cannot reconstruct from its own records.
    private func begin() throws -> Version {
        script.elect()
        var position: Version?
        if case .reported(_, let upTo)? = changes(at: 1, after: nil) { position = upTo }
        script.ask(.transaction(Transaction(tests: [], then: [.put(x, "1"), .put(y, "2")], otherwise: [])))
        script.run(milliseconds: 1_500)
        return try #require(position)
    }

    private func changes(at node: UInt32, after version: Version?) -> Changes? {
        let (now, store) = (script.now, script.stores[NodeID(node)]!)
        return script.machines[NodeID(node)]?.changes(after: version, limit: 99, now: now, store: store)
    }

    private func values(at node: UInt32, after version: Version) -> [String] {
        switch changes(at: node, after: version) {
        case .reported(let reported, _)?: reported.map { String(decoding: $0.record.value ?? [], as: UTF8.self) }
        case .lost?: ["reset"]
        default: ["wait"]
        }
    }

    @Test func aWatchContinuesAcrossSeveralLeadershipTransfers() throws {
        let position = try begin()
        for node in [2, 3, 1] as [UInt32] {
            script.handOver(to: node)
            script.ask(.put(x, "at \(node)"))
        }
        #expect(values(at: 1, after: position) == ["1", "2", "at 2", "at 3", "at 1"])
        #expect(values(at: 1, after: Version(ballot: position.ballot, sequence: 99)) == ["reset"])
    }

    @Test func aWatchLogIsRejectedIfThereWasAnInterveningLeader() throws {
        let position = try begin()
        script.isolate(1)
        script.handOver(to: 2)
        _ = script.ask(.put(x, "missing from the log"), at: NodeID(2))
        script.settle()
        script.isolate(2)
        script.handOver(to: 3)
        script.step(NodeID(3), .peerLost(NodeID(2)))
        script.run(milliseconds: 300)
        #expect(values(at: 3, after: position) == ["reset"])
    }

    @Test(arguments: [false, true]) func aLeaderDetectsWhetherThereWasAnInterveningLeader(isDirect: Bool) throws {
        _ = try begin()
        if !isDirect {
            script.isolate(1)
            script.handOver(to: 2)
            script.ask(.put(x, "between"))
            script.isolate(2)
        }
        script.handOver(to: 3)
        script.step(NodeID(3), .peerLost(NodeID(2)))
        script.run(milliseconds: 300)
        let (end, leader) = (
            try #require(script.machines[NodeID(1)]?.lastEndedLeadership), try #require(script.machines[NodeID(3)])
        )
        #expect(leader.directlyFollows(end, since: 0) == isDirect)
        #expect(leader.directlyFollows(end, since: script.now) == false)
    }

    @Test func aWatchLogIsNotTransferredIfAProposalWasInFlight() throws {
        let position = try begin()
        script.loses = { if case .accepted = $0.outgoing.message { true } else { false } }
        _ = script.ask(.put(x, "missing from the log"), at: NodeID(1))
        script.settle()
        script.loses = { _ in false }
        script.handOver(to: 2)
        #expect(values(at: 2, after: position) == ["reset"])
    }

    @Test func aWatchWaitsForTheLogOnlyUntilTheTimeout() throws {
        let position = try begin()
        script.isolate(1)
        script.handOver(to: 2)
        #expect(values(at: 2, after: position) == ["wait"])
        script.run(milliseconds: 3_500)
        #expect(values(at: 2, after: position) == ["reset"])
    }
}
