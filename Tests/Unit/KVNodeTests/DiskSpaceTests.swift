import KVProtocols
import KVReplication
import KVPeers
import Testing

@testable import KVNode
@testable import KVStorage

@Suite struct DiskSpaceTests {
    private static let full = StorageEvent.flushFailed(StorageError(.full, "the disk is full"))

    private func accept(_ name: String, bytes: Int?) throws -> Message {
        let (key, version) = (try Key(name), Version(ballot: Ballot(counter: 4, node: NodeID(2)), sequence: 1))
        return .accept(key, Record(key: key, version: version, value: bytes.map { Array(repeating: 1, count: $0) }))
    }

    @Test func `a write that the ballast cannot cover needs free space`() throws {
        let node = try SteppedCore()
        node.setFreeBytes(1 << 20)
        #expect(node.outcome(of: .put("a", bytes: 600 << 10)) == .rejected(.full))
        #expect(node.outcome(of: .all(.put("a", bytes: 150 << 10), .put("b", bytes: 150 << 10))) == .rejected(.full))
        node.setFreeBytes(0)
        #expect(node.outcome(of: .put("a", bytes: 100 << 10))?.isApplied == true)
        node.setFreeBytes(2 << 20)
        #expect(node.outcome(of: .put("a", bytes: 600 << 10))?.isApplied == true)
    }

    @Test func `reusable space helps the backend but not the journal`() throws {
        let node = try SteppedCore()
        node.storage.space.update(
            BackendStatistics(keys: 0, bytesOnDisk: 8 << 20, bytesFree: 0, bytesReusable: 8 << 20),
            reasons: &node.storage.degradationReasons)
        node.setFreeBytes(500 << 10)
        #expect(node.storage.freeSpace?.hasSpace(600 << 10) == false)
        node.setFreeBytes(700 << 10)
        #expect(node.storage.freeSpace?.hasSpace(600 << 10) == true)
    }

    @Test func `a follower drops a value that does not fit, and reports its disk`() throws {
        let node = try SteppedCore()
        node.setFreeBytes(1 << 20)
        #expect(!node.core.disk.isTooFull(for: try accept("a", bytes: 100 << 10)) && !node.core.disk.rejectsWrites)
        #expect(node.core.disk.isTooFull(for: try accept("a", bytes: 600 << 10)))
        #expect(node.storage.degradation?.description.contains("600 KiB does not fit") == true)
        #expect(node.outcome(of: .delete(try Key("a"), .none))?.isApplied == true)
        node.skip(5_000)
        #expect(node.storage.degradation == nil)
    }

    @Test func `a write waits for a flush, and its timeout does not blame the disk`() throws {
        let node = try SteppedCore()
        node.setFreeBytes(0)
        #expect(node.outcome(of: .put("a", bytes: 150 << 10))?.isApplied == true)
        let (hasty, patient) = (
            node.begin(.put("b", bytes: 1), timeout: 200), node.begin(.put("c", bytes: 1), timeout: 9_000)
        )
        var fromApplication: Outcome?
        node.makeHost().submit(.all(.put("d", bytes: 1))) { fromApplication = $0 }
        #expect(node.outcome(of: .delete(try Key("e"), .none))?.isApplied == true)
        #expect(hasty() == nil && fromApplication == nil)
        node.run(for: 1_000)
        #expect(hasty() == .rejected(.overloaded) && fromApplication == .rejected(.overloaded) && patient() == nil)
        #expect(node.core.checkInvariants() == [])
        node.flush()
        #expect(patient()?.isApplied == true)
        #expect(node.outcome(of: .get(try Key("b"))) == .absent)
    }

    @Test func `the file backend's unflushed keys are limited by the free inodes`() throws {
        let node = try SteppedCore()
        node.setFreeBytes(8 << 20)
        let outcomes = (0..<20).map { node.outcome(of: .put("k\($0)", bytes: 1))?.isApplied == true }
        // An eighth of 100 inodes, and the write that passes that limit.
        #expect(outcomes == Array(repeating: true, count: 13) + Array(repeating: false, count: 7))
        node.flush()
        #expect(node.outcome(of: .put("again", bytes: 1))?.isApplied == true)
    }

    @Test func `a full write buffer admits a small allowance per partition, renewed after a flush`() throws {
        var allowance = WriteAllowance(bufferLimit: 40 << 10, partitions: 2)
        let admitted = [(0, 20), (0, 6), (0, 6), (1, 6)].map { partition, kibibytes in
            allowance.take(.put("a", bytes: kibibytes << 10), in: PartitionID(UInt16(partition)))
        }
        #expect(admitted == [false, true, false, true])

        let node = try SteppedCore(overlayBytes: 100 << 10)
        for _ in 0..<2 {
            #expect(node.outcome(of: .put("a", bytes: 110 << 10))?.isApplied == true)
            #expect(node.outcome(of: .put("b", bytes: 30 << 10))?.isApplied == true)
            #expect(node.outcome(of: .put("c", bytes: 30 << 10)) == .rejected(.overloaded))
            #expect(node.makeHost().isFlushingBacklog)
            node.flush()
            #expect(!node.makeHost().isFlushingBacklog)
        }
    }

    @Test(arguments: [8, 64], [1_000, 3_000, 4_000, 7_000, 64 << 10])
    func `large writes leave some of a partition's allowance to small ones`(partitions: Int, largeBytes: Int) {
        var allowance = WriteAllowance(bufferLimit: 64 << 20, partitions: partitions)
        func countAdmitted(bytes: Int) -> Int {
            let put = Operation.put("a", bytes: bytes)
            return (0..<10_000).count { _ in allowance.take(put, in: PartitionID(0)) }
        }
        let (large, small) = (countAdmitted(bytes: largeBytes), countAdmitted(bytes: 10))
        let share = (32 << 20) / partitions
        #expect(large >= share / (largeBytes + 512))
        #expect(small * partitions >= 1_000)
        #expect(large * (largeBytes + 512) + small * (10 + 512) <= share + share / 4)
    }

    @Test(arguments: [1_000, 3_000, 64 << 10])
    func `a follower that falls behind keeps space for the small writes that it leads`(floodBytes: Int) throws {
        let node = try SteppedCore(overlayBytes: 4 << 20)
        var count = 0
        while case .accept(let key, let record) = try accept("flood/\(count)", bytes: floodBytes),
            !node.core.disk.isTooFull(for: .accept(key, record))
        {
            node.storage.put(SteppedCore.partition, key, record, replacing: nil)
            count += 1
        }
        #expect(7 << 20..<8 << 20 ~= node.storage.overlayBytes)
        #expect(node.outcome(of: .put("large", bytes: floodBytes)) == .rejected(.overloaded))
        #expect(try !node.core.disk.isTooFull(for: accept("small", bytes: 10)))
        for number in 0..<100 { #expect(node.outcome(of: .put("small/\(number)", bytes: 10))?.isApplied == true) }
    }

    @Test func `on a full disk, deletes are accepted despite a full write buffer`() throws {
        let node = try SteppedCore(overlayBytes: 100 << 10)
        let delete = Operation.delete(try Key("b"), .none)
        #expect(node.outcome(of: .put("a", bytes: 110 << 10))?.isApplied == true)
        #expect(node.outcome(of: .put("d", bytes: (50 << 10) - 512))?.isApplied == true)
        for _ in 0..<23 { #expect(node.outcome(of: .put("e", bytes: 1))?.isApplied == true) }
        #expect(node.outcome(of: delete) == .rejected(.overloaded))
        node.core.turn([.storage(Self.full)])
        #expect(!node.makeHost().isFlushingBacklog)
        #expect(node.outcome(of: .put("c", bytes: 1)) == .rejected(.full))
        #expect(node.outcome(of: delete)?.isApplied == true)
    }

    @Test func `a full disk accepts the reclaim notes of an application`() throws {
        let node = try SteppedCore()
        node.core.turn([.storage(Self.full)])
        let (host, note) = (node.makeHost(), Operation.put("{db}!r/1", bytes: 100))
        func isApplied(_ operation: Operation) -> Bool? {
            var outcome: Outcome?
            host.submit(operation) { outcome = $0 }
            node.run()
            return outcome?.isApplied
        }
        #expect(isApplied(.all(.delete(try Key("{db}0/a"), .none), note)) == true)
        #expect(isApplied(.all(note, .put("{db}0/a", bytes: 1))) == false)
        #expect(isApplied(.all(.put("{db}!r/2", bytes: 2_000))) == false)
        #expect(node.outcome(of: .all(note)) == .rejected(.full))
    }

    @Test func `a full disk accepts a limited number of pauses from clients`() throws {
        let node = try SteppedCore()
        node.core.turn([.storage(Self.full)])
        for (key, bytes) in [("{db}!root", 65), ("{db}!r/1", 1), ("{db}!root/probe", 1), ("db}!root", 1)] {
            #expect(node.outcome(of: .put(key, bytes: bytes)) == .rejected(.full))
        }
        let accepted = (0..<300).count { node.outcome(of: .put("{db\($0)}!root", bytes: 32))?.isApplied == true }
        #expect(accepted == DiskState.maximumPauseNotes)
    }

    @Test func `a follower that accepts only deletes also accepts reclaim notes`() throws {
        let node = try SteppedCore()
        node.setFreeBytes(0)
        for (name, bytes) in [("a", 100 << 10), ("b", 200 << 10)] {
            #expect(node.outcome(of: .put(name, bytes: bytes))?.isApplied == true)
        }
        let messages = [try accept("a", bytes: 0), try accept("a", bytes: nil), try accept("{db}!root", bytes: 100)]
        #expect(messages.map(node.core.disk.isTooFull) == [true, false, false])
    }

    /// A follower whose flush has found the disk full. It can spare 768 KiB of its ballast.
    private func fullFollower() throws -> SteppedCore {
        let node = try SteppedCore(members: [1, 2, 3], storedPartitions: 9)
        node.core.turn([.peer(.connected(NodeID(2))), .peer(.connected(NodeID(3))), .storage(Self.full)])
        node.setFreeBytes(0)
        return node
    }

    /// Whether the node accepts the message from its leader.
    private func takes(_ message: Message, _ node: SteppedCore, runsJournal: Bool = true) throws -> Bool {
        let epoch = try #require(node.core.replicas[SteppedCore.partition]).machine.state.membership.epoch
        let header = Header(epoch: epoch, ballot: Ballot(counter: 4, node: NodeID(2)), purgeEpoch: 0)
        let dropped = node.core.inbox.droppedCount
        node.core.inbox.receive(message, header, in: SteppedCore.partition, from: NodeID(2))
        if runsJournal { node.run() }
        return node.core.inbox.droppedCount == dropped
    }

    private func write(_ name: String, bytes: Int, leader: UInt32 = 2) throws -> KeyRecord {
        let (key, version) = (try Key(name), Version(ballot: Ballot(counter: 4, node: NodeID(leader)), sequence: 2))
        return KeyRecord(key: key, record: Record(key: key, version: version, value: Array(repeating: 1, count: bytes)))
    }

    @Test(arguments: [true, false])
    func `a full follower stores the values that have no quorum without it`(isPeerLost: Bool) throws {
        let node = try fullFollower()
        let (value, listed) = (try accept("a", bytes: 300 << 10), try write("b", bytes: 150 << 10))
        let register = Message.register(
            Register(version: listed.record.version, entries: [Register.Entry(expected: [], writes: [listed])]))
        #expect(try [takes(value, node), takes(register, node)] == [false, false])
        if isPeerLost {
            node.core.turn([.peer(.disconnected(NodeID(3)))])
        } else {
            node.core.disk.recordFullPeer(NodeID(3))
        }
        #expect(try !takes(.copyAll(round: 1, [write("c", bytes: 300 << 10)]), node))
        #expect(try [takes(value, node), takes(register, node)] == [true, true])
    }

    @Test func `values that a quorum needs leave a quarter of the ballast to deletes`() throws {
        let node = try fullFollower()
        node.core.turn([.peer(.disconnected(NodeID(3)))])
        #expect(try !takes(accept("a", bytes: 800 << 10), node))
        #expect(try takes(accept("b", bytes: 400 << 10), node, runsJournal: false))
        let next = try accept("c", bytes: 400 << 10)
        #expect(try [takes(next, node, runsJournal: false), takes(accept("d", bytes: nil), node)] == [false, true])
        // The journal has written the first value, so a real disk's statistics would include it.
        #expect(try takes(next, node))
    }

    private func register(_ write: KeyRecord) -> Register {
        Register(version: write.record.version, entries: [Register.Entry(expected: [], writes: [write])])
    }

    /// Stores transaction records as if they had arrived before the disk was full.
    private func begun(_ register: Register, in partitions: ClosedRange<UInt16>, on node: SteppedCore) {
        for partition in partitions { node.storage.save(PartitionID(partition), register) }
        node.storage.space.tick(isDiskWritable: true)
        node.run()
    }

    @Test func `a full disk accepts no more values than its reserve holds, whichever file has space`() throws {
        let node = try fullFollower()
        for _ in 0..<2 {
            node.storage.journal.changeSpares(.add)
            node.run()
        }
        let value = try write("a", bytes: 8 << 20)
        for _ in 0..<2 { node.storage.put(SteppedCore.partition, value.key, value.record, replacing: nil) }
        node.run()
        #expect(node.storage.journal.metrics.remainingReserveBytes ?? 0 > 55 << 20)
        #expect(node.storage.freeSpace.map { $0.journalBytesForValues >> 20 } == 39)
    }

    /// The reserve offers values 56 MiB minus a header, so six values of 8 MiB fit and seven do not.
    @Test(arguments: [1, 2] as [UInt32]) func `transactions in progress have priority for the reserve`(leader: UInt32)
        throws
    {
        let node = try fullFollower()
        node.core.turn([.peer(.disconnected(NodeID(3)))])
        for _ in 0..<2 {
            node.storage.journal.changeSpares(.add)
            node.run()
        }
        let (large, elsewhere) = (try write("a", bytes: 8 << 20), try write("b", bytes: 8 << 20, leader: leader))
        let membership = Membership(initial: [1, 2, 3].map { NodeID($0) })
        func accepts(_ message: Message) -> Bool {
            node.core.disk.mustStoreDespiteFullDisk(for: message, in: SteppedCore.partition, membership: membership)
        }
        func begin(_ write: KeyRecord, in partitions: ClosedRange<UInt16>) {
            begun(register(write), in: partitions, on: node)
        }
        begin(elsewhere, in: 1...4)
        #expect(accepts(.register(register(large))))
        begin(elsewhere, in: 5...5)
        #expect(!accepts(.register(register(large))) && accepts(.accept(large.key, large.record)))
        begin(elsewhere, in: 6...6)
        #expect(!accepts(.accept(large.key, large.record)))
        begin(large, in: 0...0)
        #expect(accepts(.accept(large.key, large.record)) == (leader == 2), "only its own writes come before it")
    }

    @Test func `a full leader stores inherited writes only in space that no other partition needs`() throws {
        let node = try fullFollower()
        let store = PartitionStore(partition: SteppedCore.partition, storage: node.storage)
        #expect(!store.canStoreOnFullDisk(bytes: 8 << 20), "there is no reserve yet")
        for _ in 0..<2 {
            node.storage.journal.changeSpares(.add)
            node.run()
        }
        let record = register(try write("a", bytes: 8 << 20))
        begun(record, in: 0...2, on: node)
        #expect([39 << 20, 40 << 20].map(store.canStoreOnFullDisk) == [true, false], "two others need 16 of 56 MiB")
        begun(record, in: 3...8, on: node)
        #expect([64 << 10, 65 << 10].map(store.canStoreOnFullDisk) == [true, false], "small writes always pass")
    }

    @Test func `the free space is measured before a large write`() throws {
        let node = try SteppedCore()
        node.setFreeBytes(16 << 20)
        node.fillUnnoticed()
        #expect(node.outcome(of: .put("a", bytes: 600 << 10))?.isApplied == true)
        #expect(node.core.disk.isTooFull(for: try accept("b", bytes: 3 << 20)))
        let leader = try SteppedCore()
        leader.setFreeBytes(16 << 20)
        leader.fillUnnoticed()
        #expect(leader.outcome(of: .put("b", bytes: 3 << 20)) == .rejected(.full))
    }
}

extension WriteAllowance {
    fileprivate mutating func take(_ operation: Operation, in partition: PartitionID) -> Bool {
        guard fits(operation, in: partition) else { return false }
        charge(operation, in: partition)
        return true
    }
}
