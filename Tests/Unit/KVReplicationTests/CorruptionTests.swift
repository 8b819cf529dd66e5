import KVProtocols
import KVReplication
import KVSimulator
import Testing

extension Script {
    /// Three verifying replicas, or one, led by node 1.
    static func verifying(members: [UInt32] = [1, 2, 3]) -> Script {
        var settings = MachineSettings()
        settings.rangeKeys = 2
        settings.maximumTail = 0
        let script = Script(nodes: members.count, members: members, settings: settings)
        for node in script.nodes { script.machines[node]?.verifiesReads = true }
        script.elect()
        return script
    }

    /// Moves the node out of the partition and back in, as the controller does.
    func rebuild(_ node: UInt32) {
        guard var membership = leader.flatMap({ machines[$0]?.state.membership }) else { return }
        let others = membership.members.filter { $0 != NodeID(node) }
        for target in [others, others + [NodeID(node)]] {
            membership = membership.moving(to: target)!
            configure(membership, on: nodes.map(\.rawValue))
            run(milliseconds: 8_000)
            #expect(leader.flatMap { machines[$0]?.isSynced } == true)
            membership = membership.finishingMove()
        }
        configure(membership, on: nodes.map(\.rawValue))
        run(milliseconds: 3_000)
    }

    func isQuarantined(_ node: UInt32) -> Bool { machines[NodeID(node)]?.isQuarantined == true }

    func text(_ key: Key, on node: UInt32) -> String? { record(key, on: node).flatMap { Outcome.value($0).text } }
}

/// One backend silently hides records or returns older ones.
@Suite struct CorruptionTests {
    private let keys = (0..<200).map { Key(unchecked: Array("key\(1_000 + $0)".utf8)) }

    @Test(
        arguments: [
            .get(x), .increment(x, by: 1), .put(x, "7", .absent), .delete(x, .present),
            .transaction(Transaction(tests: [], then: [.increment(x, by: 1), .get(y)], otherwise: [])),
        ] as [Operation], [true, false])
    func `a leader does not act on a record that its backend dropped or reverted`(operation: Operation, hides: Bool) {
        let script = Script.verifying()
        script.ask(.put(x, "1"))
        let old = script.record(x, on: 1)
        script.ask(.put(x, "1000"))
        script.stores[NodeID(1)]?.falsify(x, as: hides ? nil : old)
        #expect(script.ask(operation) == .rejected(.electing))
        script.run(milliseconds: 5_000)
        #expect([1, 2, 3].filter(script.isQuarantined) == [1])
        #expect(script.leader == NodeID(2))
        #expect(script.ask(.get(x))?.text == "1000")
        script.crash(NodeID(1))
        script.start(NodeID(1))
        #expect(script.isQuarantined(1))
    }

    @Test func `two replicas that are corrupt in different keys are rebuilt from the third`() {
        let script = Script.verifying()
        for key in [x, y] { script.ask(.put(key, "kept")) }
        script.stores[NodeID(1)]?.corrupt(x, wholly: true)
        script.stores[NodeID(2)]?.corrupt(y, wholly: true)
        for node in script.nodes { script.step(node, .beginIntegrityCheck(isUrgent: true)) }
        script.run(milliseconds: 5_000)
        #expect([1, 2, 3].filter(script.isQuarantined) == [1, 2])
        script.rebuild(1)
        script.rebuild(2)
        for node in [1, 2, 3] as [UInt32] {
            #expect([x, y].map { script.text($0, on: node) } == ["kept", "kept"] && !script.isQuarantined(node))
        }
    }

    @Test func `a lagging replica does not confirm that a silently dropped key is absent`() {
        let script = Script.verifying()
        script.isolate(3)
        script.ask(.put(x, "kept"))
        script.stores[NodeID(1)]?.falsify(x, as: nil)
        script.isolate(2)
        let read = script.ask(.get(x), at: NodeID(1))
        script.settle()
        script.run(milliseconds: 40)
        #expect(script.responses[read] == .rejected(.electing))
    }

    @Test(arguments: [.get(x), .put(x, "2", .absent)] as [Operation])
    func `a verified version does not replace the confirmation of leadership`(operation: Operation) {
        let script = Script.verifying()
        script.ask(.put(x, "1"))
        #expect(script.ask(.get(x))?.text == "1")
        script.isolate(1)
        #expect(script.ask(operation) == nil)
    }

    @Test func `a confirmed version is invalidated by the next write`() {
        let script = Script.verifying()
        script.ask(.put(x, "1"))
        let old = script.record(x, on: 1)
        #expect(script.ask(.increment(x, by: 1))?.number == 2)
        script.stores[NodeID(1)]?.falsify(x, as: old)
        #expect(script.ask(.increment(x, by: 1)) == .rejected(.electing))
    }

    @Test func `a reverted record's expiry does not delete the newer value`() {
        let script = Script.verifying()
        script.ask(.put(x, value: [1], expiresAt: script.wallTime + 1, .none))
        let old = script.record(x, on: 1)
        script.ask(.put(x, "kept"))
        script.wallTime += 2
        script.stores[NodeID(1)]?.falsify(x, as: old)
        script.ask(.get(x))
        #expect(script.text(x, on: 2) == "kept")
    }

    @Test func `a follower that disagrees finds its own corruption, and the read succeeds`() {
        let script = Script.verifying()
        script.ask(.put(x, "kept"))
        script.stores[NodeID(2)]?.falsify(x, as: nil)
        #expect(script.ask(.get(x))?.text == "kept")
        #expect([1, 2, 3].filter(script.isQuarantined) == [2])
        #expect(script.machines[NodeID(2)]?.verificationMismatchCount == 1)
    }

    @Test(arguments: [1, 3] as [UInt32])
    func `a corrupt and a lagging replica do not outvote the intact one`(leader: UInt32) {
        let script = Script.verifying()
        script.isolate(3)
        script.ask(.put(x, "kept"))
        script.crash(NodeID(1))
        script.stores[NodeID(1)]?.falsify(x, as: nil)
        script.start(NodeID(1))
        script.isolate(2)
        script.handOver(to: leader)
        let read = script.ask(.get(x), at: NodeID(leader))
        script.run(milliseconds: 1_000)
        #expect(script.responses[read] != .absent)
        script.loses = { _ in false }
        script.run(milliseconds: 20_000)
        #expect(script.ask(.get(x))?.text == "kept")
        #expect(script.text(x, on: 3) == "kept")
    }

    @Test func `repair does not delete what the leader has lost`() {
        let script = Script.verifying()
        script.loses = { parcel in
            if case .accepted = parcel.outgoing.message { parcel.from == NodeID(3) } else { false }
        }
        script.ask(.put(x, "kept"))
        script.stores[NodeID(1)]?.falsify(x, as: nil)
        script.run(milliseconds: 1_000)
        #expect([script.text(x, on: 2), script.text(x, on: 3)] == ["kept", "kept"])
        #expect(script.isQuarantined(1))
    }

    @Test func `repair does not spread a deleted record that has reappeared`() {
        let script = Script.verifying()
        script.ask(.put(x, "deleted"))
        let old = script.record(x, on: 1)
        script.ask(.delete(x, .none))
        script.run(milliseconds: 3_000)
        #expect(script.record(x, on: 3) == nil)
        script.stores[NodeID(1)]?.falsify(x, as: old)
        script.ask(.put(y, "v"))
        script.isolate(3)
        let candidates = (0...).lazy.map { Key(unchecked: Array("n\($0)".utf8)) }
        script.ask(.put(candidates.first { PartitionDigest.bucket(of: $0) == PartitionDigest.bucket(of: x) }!, "v"))
        script.run(milliseconds: 20)
        script.loses = { parcel in
            if case .copyAll(_, let records) = parcel.outgoing.message { #expect(!records.map(\.key).contains(x)) }
            return false
        }
        script.run(milliseconds: 5_000)
        #expect(script.ask(.get(x)) == .absent)
    }

    @Test func `a tombstone over a silently dropped record is not purged`() {
        let script = Script.verifying()
        script.ask(.put(x, "deleted"))
        script.stores[NodeID(2)]?.falsify(x, as: nil)
        script.ask(.delete(x, .none))
        script.run(milliseconds: 3_000)
        #expect(script.record(x, on: 1)?.isTombstone == true)
        #expect(script.isQuarantined(2))
    }

    @Test(arguments: [nil, 0, 100, 199] as [Int?])
    func `an integrity check during writes detects corruption without false positives`(hidden: Int?) {
        let script = Script.verifying()
        for key in keys { script.ask(.put(key, "v")) }
        if let hidden { script.stores[NodeID(2)]?.falsify(keys[hidden], as: nil) }
        script.step(NodeID(2), .beginIntegrityCheck(isUrgent: false))
        for step in 0..<100 {
            script.ask(.put(Key(unchecked: keys[step * 37 % 200].bytes + [65]), "v"))
            script.ask(.put(keys[1 + step * 13 % 90], "w"))
            script.step(NodeID(2), .continueIntegrityCheck)
        }
        #expect(script.machines[NodeID(2)]?.integrityWork == IntegrityWork.none)
        #expect(script.isQuarantined(2) == (hidden != nil))
    }

    @Test func `a single node serves the keys that it can verify`() {
        let script = Script.verifying(members: [1])
        for key in keys { script.ask(.put(key, "v")) }
        script.crash(NodeID(1))
        script.stores[NodeID(1)]?.falsify(keys[7], as: nil)
        script.start(NodeID(1))
        script.elect()
        let reads = keys.map { script.ask(.get($0), at: NodeID(1)) }
        script.run(milliseconds: 1_000)
        for (key, read) in zip(keys, reads) {
            if PartitionDigest.bucket(of: key) == PartitionDigest.bucket(of: keys[7]) {
                #expect(script.responses[read] == .rejected(.failed))
            } else {
                #expect(script.responses[read]?.text == "v")
            }
        }
        #expect(script.ask(.barrier) == .rejected(.failed))
        script.ask(.put(keys[7], "again"))
        #expect(script.ask(.get(keys[7]))?.text == "again")
    }

    @Test func `a leader checks its records before a replica is dropped`() throws {
        let script = Script.verifying()
        script.ask(.put(x, "kept"))
        script.stores[NodeID(1)]?.falsify(x, as: nil)
        let smaller = try #require(script.machines[NodeID(1)]?.state.membership.moving(to: [NodeID(1), NodeID(2)]))
        script.configure(smaller, on: [1, 2, 3])
        script.settle()
        #expect(script.machines[NodeID(1)]?.lagging == [NodeID(1)])
        script.run(milliseconds: 100)
        #expect(script.isQuarantined(1))
    }

    @Test func `routine integrity checks do not delay dropping a replica`() throws {
        let script = Script.verifying()
        script.ask(.put(x, "kept"))
        let smaller = try #require(script.machines[NodeID(1)]?.state.membership.moving(to: [NodeID(1), NodeID(2)]))
        script.configure(smaller, on: [1, 2, 3])
        script.run(milliseconds: 100)
        script.step(NodeID(1), .beginIntegrityCheck(isUrgent: false))
        #expect(script.machines[NodeID(1)]?.integrityWork == .background)
        #expect(script.machines[NodeID(1)]?.isLeading == true && script.machines[NodeID(1)]?.lagging == [])
    }
}
