import KVProtocols
import KVReplication
import KVSimulator
import Testing

private func key(_ number: Int) -> Key { Key(unchecked: Array("k\(1_000 + number)".utf8)) }

/// Scans that track changes, at node 1.
@Suite final class BackupPassTests {
    private let script: Script
    private let leader = NodeID(1)
    private var request = BackupRequest(id: 1, prefix: [], cursor: nil, pass: 0)
    private var values: [Key: [UInt8]] = [:]
    private var turn = 1

    init() {
        var settings = MachineSettings()
        settings.rangeKeys = 2
        script = Script(settings: settings)
        script.elect()
        for number in 0..<60 { script.ask(.put(key(number), "old")) }
        script.run(milliseconds: 500)
    }

    private var stored: [Key: [UInt8]] {
        Dictionary(uniqueKeysWithValues: (0..<70).map { (key($0), script.record(key($0), on: 1)?.value) })
            .compactMapValues { $0 }
    }

    private func send(_ request: BackupRequest) -> BackupReply {
        script.machines[leader]!.backUp(
            request, mayBegin: true, now: script.now, wallTime: script.wallTime, store: script.stores[leader]!
        ).reply
    }

    /// Returns the last reply of the pass.
    @discardableResult
    private func download(between: () -> Void = {}) -> BackupReply {
        for _ in 0..<100 {
            let reply = send(request)
            for entry in reply.records { values[entry.key] = entry.record.value }
            guard let next = reply.next, reply.state != .complete else { return reply }
            request = BackupRequest(id: 1, prefix: [], cursor: next, pass: request.pass)
            between()
            script.run(milliseconds: 100)
        }
        return BackupReply(.waiting)
    }

    private func cut() -> Bool { script.machines[leader]!.cutBackup(request.backupID) }

    private func write(_ count: Int = 3) {
        for _ in 0..<count {
            turn = (turn * 75 + 74) % 65_537
            let (one, other) = (key(turn % 70), key((turn + 31) % 70))
            let writes: [Operation] = [
                .put(one, "\(turn)"), .delete(one, .none), .transact(if: [], [(one, "\(turn)"), (other, nil)]),
            ]
            script.ask(writes[turn % 3])
        }
    }

    @Test(arguments: 1...24) func `the passes end in the state at the last cut`(seed: Int) {
        turn = seed
        #expect(download { write() }.cut == nil)
        for _ in 0..<4 {
            write(20)
            switch turn % 5 {
            case 0: #expect(cut())
            case 1: script.machines[leader]?.controlBackup(request.backupID, .dropCut)
            case 2: script.run(milliseconds: 4_000)  // Purges the tombstones.
            case 3: _ = send(request)
            default:
                request.pass? += 1
                #expect(download { write() }.cut == nil)
            }
        }
        #expect(cut())
        let expected = stored
        write(20)
        #expect(download { write() }.cut != nil)
        #expect(values == expected)
    }

    @Test func `a transaction in flight at the cut is included entirely`() {
        download()
        _ = script.ask(.transact(if: [], [(key(0), "new"), (key(59), "new")]), at: leader)
        #expect(cut())
        #expect(send(request).state == .waiting)
        _ = script.ask(.transact(if: [], [(key(1), "later"), (key(59), "later")]), at: leader)
        script.settle()
        #expect(download().cut != nil)
        #expect([0, 1, 59].map { values[key($0)] } == ["new", "old", "new"].map { Array($0.utf8) })
    }

    @Test func `too many old values cost the cut, but not the copy`() {
        download()
        for number in 0..<9 { script.ask(.put(key(number), "at the cut")) }
        script.machines[leader]?.controlBackup(request.backupID, .limitQueue(bytes: 300))
        #expect(cut())
        for number in 0..<9 { script.ask(.put(key(number), "later")) }
        let reply = download()
        #expect(reply.state == .complete && reply.cut == nil)
        #expect(cut() && download().cut != nil && values == stored)
    }

    @Test func `only a finished copy takes a cut, and only a higher pass restarts it`() {
        let first = request
        #expect(!cut() && send(first).state == .scanning && !cut())
        download()
        #expect(send(first).state == .lost && cut())
        #expect(send(BackupRequest(id: 1, prefix: [], cursor: nil, pass: 1)).state == .scanning)
        #expect(download().state == .lost && !cut())
    }

    @Test func `an expired record is sent until it has a tombstone`() {
        script.ask(.put(key(5), value: [1], expiresAt: script.wallTime + 1, .none))
        script.wallTime += 5
        download()
        #expect(values[key(5)] == [1])
        #expect(script.ask(.get(key(5))) == .absent)
        #expect(cut() && download().cut != nil && values[key(5)] == nil)
    }

    @Test func `a changed record that the backend drops fails the pass`() {
        download()
        script.ask(.put(key(5), "new"))
        _ = script.stores[leader]?.falsify(key(5), as: nil)
        #expect(cut() && download().state != .complete)
        #expect(script.machines[leader]?.isQuarantined == true)
    }
}
