import KVProtocols
import Testing

@testable import KVReplication
@testable import KVSimulator

/// How a leader executes transactions. `FoundTransactionTests` covers how a new leader resolves them.
@Suite struct TransactionTests {
    private let z = Key(unchecked: Array("z".utf8))

    /// Records the transaction records that reach node 2, as the number of transactions that each lists.
    private final class Registers {
        private(set) var listed: [Int] = []

        init(of script: Script) {
            script.loses = { [unowned self] parcel in
                if parcel.outgoing.to == NodeID(2), let register = parcel.register {
                    listed.append(register.entries.count)
                }
                return false
            }
        }
    }

    // MARK: - One transaction

    @Test func `the client waits for one round trip, and no key is written before the response`() {
        let script = Script()
        script.elect()
        let id = script.ask(.transact(if: [(x, nil)], [(x, "1"), (y, "1")]), at: NodeID(1))
        for _ in 1...2 {
            #expect(script.responses[id] == nil)
            #expect(!script.bag.contains { $0.proposes() })
            let sent = script.bag
            script.bag = []
            for parcel in sent { script.deliver(parcel) }
        }
        #expect(script.responses[id]?.holds == true)
        #expect([x, y].allSatisfy { script.record($0, on: 2) == nil })
        script.settle()
        #expect([x, y].allSatisfy { script.record($0, on: 2)?.value == Array("1".utf8) })
    }

    @Test func `a failed comparison runs the other branch and writes nothing`() {
        let script = Script()
        script.elect()
        script.ask(.put(x, "old"))
        let registers = Registers(of: script)
        let outcome = script.ask(
            .transaction(
                Transaction(
                    tests: [.init(y, .absent), .init(x, .absent)], then: [.put(x, "new"), .put(y, "new")],
                    otherwise: [.get(x), .get(y)])))
        #expect(outcome?.holds == false)
        #expect(outcome?.texts == ["old", nil])
        #expect(registers.listed == [])
        #expect(script.read(x, y) == ["old", nil])
    }

    @Test func `a read-only transaction writes no transaction record and is confirmed like a read`() {
        let script = Script()
        script.elect()
        script.ask(.put(x, "1"))
        let registers = Registers(of: script)
        #expect(script.read(x, y) == ["1", nil])
        #expect(registers.listed == [])
        script.loses = { if case .confirmed = $0.outgoing.message { true } else { false } }
        #expect(script.read(x, y) == nil)
    }

    /// The transaction record may be lost with the leader. A client that saw the old value of one key could then see
    /// the new value of another.
    @Test func `a transaction blocks conflicting reads and writes until it is chosen`() {
        let script = Script()
        script.elect()
        for key in [x, y, z] { script.ask(.put(key, "1")) }
        script.loses = { $0.register != nil }
        let transaction = script.ask(.transact(if: [(x, "1")], [(y, "2")]), at: NodeID(1))
        let others = [.get(x), .get(y), .put(x, "3"), .read([y, z])].map { script.ask($0, at: NodeID(1)) }
        let free = script.ask(.get(z), at: NodeID(1))
        script.settle()
        #expect(script.responses[free]?.text == "1")
        #expect(script.responses[others[0]]?.text == "1", "the transaction only compares this key")
        #expect(([transaction] + others.dropFirst()).allSatisfy { script.responses[$0] == nil })
        script.loses = { _ in false }
        script.run(milliseconds: 1_000)
        #expect(script.responses[transaction]?.holds == true)
        #expect(script.responses[others[1]]?.text == "2")
        #expect(script.responses[others[2]]?.version != nil)
        #expect(script.responses[others[3]]?.texts == ["2", "1"])
    }

    // MARK: - The transaction record

    @Test func `transactions that begin while a transaction record is in flight share the next one`() {
        let script = Script()
        script.elect()
        let registers = Registers(of: script)
        let keys = (0..<5).map { Key(unchecked: Array("k\($0)".utf8)) }
        let ids = keys.map { script.ask(.transact(if: [($0, nil)], [($0, "1")]), at: NodeID(1)) }
        script.settle()
        #expect(ids.allSatisfy { script.responses[$0]?.holds == true })
        // The first transaction's writes are not chosen yet when the second transaction record is sent.
        #expect(registers.listed == [1, 5])
    }

    /// The transactions in the next transaction record are not chosen together with this one.
    @Test func `a transaction is acknowledged only when a transaction record that lists it is chosen`() {
        let script = Script()
        script.elect()
        script.loses = { $0.register.map { $0.entries.count > 1 } ?? false }
        let first = script.ask(.transact(if: [], [(x, "1")]), at: NodeID(1))
        let second = script.ask(.transact(if: [], [(y, "1")]), at: NodeID(1))
        script.settle()
        #expect(script.responses[first]?.holds == true)
        #expect(script.responses[second] == nil)
        script.replaceLeader(1, by: 2)
        #expect(script.read(x, y) == ["1", nil])
    }

    @Test func `an empty transaction record is written after one idle second`() {
        let script = Script()
        script.elect()
        script.ask(.transact(if: [], [(x, "1"), (y, "1")]))
        script.run(milliseconds: 900)
        for node in [1, 2, 3] as [UInt32] { #expect(script.listed(on: node)?.count == 1) }
        let registers = Registers(of: script)
        script.run(milliseconds: 3_000)
        for node in [1, 2, 3] as [UInt32] { #expect(script.listed(on: node) == []) }
        #expect(registers.listed == [0])
    }

    @Test func `a new leader replaces a member's corrupt transaction record`() {
        let script = Script()
        script.elect()
        script.ask(.transact(if: [], [(x, "1"), (y, "1")]))
        script.run(milliseconds: 2_000)
        script.stores[NodeID(3)]?.corruptRegister()
        #expect(script.stores[NodeID(3)]?.register == .corrupt)
        script.handOver(to: 2)
        script.run(milliseconds: 2_000)
        #expect(script.listed(on: 3) == [])
        #expect(script.stores[NodeID(3)]?.register == script.stores[NodeID(2)]?.register)
    }

    /// Otherwise the transaction of a client that gave up long ago would take effect after some later election.
    @Test func `a transaction listed only by a returning member is soon discarded`() {
        let script = Script()
        script.elect()
        script.handOver(to: 3)
        script.loses = { $0.register != nil }
        _ = script.ask(.transact(if: [], [(x, "1"), (y, "1")]), at: NodeID(3))
        script.settle()
        script.loses = { _ in false }
        script.replaceLeader(3, by: 1)
        script.run(milliseconds: 500)
        script.start(NodeID(3))
        #expect(script.listed(on: 3)?.count == 1)
        script.run(milliseconds: 3_000)
        #expect(script.listed(on: 3) == [])
        #expect(script.read(x, y) == [nil, nil])
        script.replaceLeader(1, by: 3)
        #expect(script.read(x, y) == [nil, nil])
    }

    /// Only the member that is down and the one that cannot read its transaction record know the transaction.
    @Test func `a leader that has seen too few transaction records serves no requests`() {
        let script = Script()
        script.elect()
        script.loses = { $0.outgoing.to == NodeID(2) && ($0.register != nil || $0.proposes()) || $0.proposes(y) }
        #expect(script.ask(.transact(if: [], [(x, "1"), (y, "1")]))?.holds == true)
        script.run(milliseconds: 500)
        #expect(script.record(x, on: 3) != nil && script.record(y, on: 3) == nil)
        script.loses = { _ in false }
        script.stores[NodeID(3)]?.corruptRegister()
        script.replaceLeader(1, by: 2)
        let read = script.ask(.read([x, y]), at: NodeID(2))
        let write = script.ask(.put(z, "1"), at: NodeID(2))
        script.run(milliseconds: 1_000)
        #expect(script.responses[read] == nil && script.responses[write] == nil)
        #expect(script.machines[NodeID(2)]?.isSynced == false)
        script.start(NodeID(1))
        script.run(milliseconds: 1_000)
        #expect(script.responses[read]?.texts == ["1", "1"])
        #expect(script.responses[write]?.version != nil)
    }

    @Test func `later transactions wait while the transaction record is full, and then continue`() {
        let script = Script()
        script.elect()
        let registers = Registers(of: script)
        let long = String(repeating: "a", count: MachineSettings().maximumTransactionBytes)
        let first = script.ask(.transact(if: [], [(x, long)]), at: NodeID(1))
        let second = script.ask(.transact(if: [], [(y, "1")]), at: NodeID(1))
        let read = script.ask(.read([z]), at: NodeID(1))
        script.settle()
        #expect([first, second, read].allSatisfy { script.responses[$0]?.holds == true })
        #expect(registers.listed == [1, 1], "the second waits until the first is over")
    }

    // MARK: - Watchers

    @Test func `the change log never splits a transaction across two responses`() {
        let ballot = Ballot(counter: 3, node: NodeID(1))
        var log = ChangeLog(ballot: ballot, nextSequence: 1, lastProposedSequence: 0, now: 0)
        for sequence in 1...8 as ClosedRange<UInt64> {
            let first: UInt64? = (2...4).contains(sequence) ? 2 : (5...6).contains(sequence) ? 5 : nil
            let record = Record(key: x, version: Version(ballot: ballot, sequence: sequence), value: [1])
            log.appendChosen(
                ChosenChange(key: x, record: record, transaction: first.map { Version(ballot: ballot, sequence: $0) }))
        }
        for limit in 1...8 {
            var responses: [[UInt64]] = []
            var position = log.startVersion
            while case let (changes, areAll) = log.changes(after: position, limit: limit), !changes.isEmpty {
                responses.append(changes.map(\.record.version.sequence))
                position = changes.last?.record.version ?? position
                #expect(areAll == (position.sequence == 8))
            }
            #expect(responses.flatMap { $0 } == Array(1...8))
            for together in [[2, 3, 4], [5, 6]] as [[UInt64]] {
                #expect(responses.contains { Set(together).isSubset(of: $0) }, "\(responses) with a limit of \(limit)")
            }
        }
    }

    @Test func `watchers receive a transaction only after all its writes are chosen`() throws {
        let script = Script()
        script.elect()
        func changes(after version: Version?) throws -> ([Key], upTo: Version) {
            var machine = try #require(script.machines[NodeID(1)])
            let store = try #require(script.stores[NodeID(1)])
            defer { script.machines[NodeID(1)] = machine }
            guard
                case .reported(let reported, let upTo) = machine.changes(
                    after: version, limit: 1, now: script.now, store: store)
            else { throw CancellationError() }
            return (reported.map(\.key), upTo)
        }
        let (_, position) = try changes(after: nil)
        script.loses = { $0.proposes(y) }
        #expect(script.ask(.transact(if: [], [(x, "1"), (y, "1"), (z, "1")]))?.holds == true)
        script.run(milliseconds: 500)
        #expect(script.record(x, on: 2) != nil && script.record(y, on: 2) == nil)
        #expect(try changes(after: position).0 == [])
        script.loses = { _ in false }
        script.run(milliseconds: 1_000)
        let (reported, upTo) = try changes(after: position)
        #expect(reported == [x, y, z])
        #expect(try changes(after: upTo).0 == [])
    }
}
