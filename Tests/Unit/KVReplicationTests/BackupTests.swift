import KVProtocols
import KVReplication
import KVSimulator
import Testing

/// A client of one scan at node 1.
private final class Download {
    let script: Script
    var request: BackupRequest
    var values: [Key: String] = [:]
    var corrupt: Key?

    init(_ script: Script, id: UInt64 = 1, prefix: String = "") {
        self.script = script
        request = BackupRequest(id: id, prefix: Array(prefix.utf8), cursor: nil)
    }

    func send(_ request: BackupRequest) -> BackupReply {
        let node = NodeID(1)
        let result = script.machines[node]!.backUp(
            request, mayBegin: true, now: script.now, wallTime: script.wallTime, store: script.stores[node]!)
        corrupt = result.corrupt
        return result.reply
    }

    @discardableResult
    func step() -> BackupReply.State {
        let reply = send(request)
        for entry in reply.records {
            let earlier = values.updateValue(String(decoding: entry.record.value!, as: UTF8.self), forKey: entry.key)
            #expect(earlier == nil, "\(entry.key) was returned twice")
        }
        if let next = reply.next { request = BackupRequest(id: request.id, prefix: request.prefix, cursor: next) }
        return reply.state
    }

    /// `nil` if the scan does not complete.
    func finish(between: () -> Void = {}) -> [Key: String]? {
        for _ in 0..<100 {
            if step() == .complete { return values }
            between()
            script.run(milliseconds: 100)
        }
        return nil
    }
}

private func key(_ number: Int) -> Key { Key(unchecked: Array("k\(1_000 + number)".utf8)) }

@Suite struct BackupTests {
    private let script: Script
    private let original = Dictionary(uniqueKeysWithValues: (0..<60).map { (key($0), "old \($0)") })

    init() {
        var settings = MachineSettings()
        settings.rangeKeys = 2
        script = Script(settings: settings)
        script.elect()
        for number in 0..<60 { script.ask(.put(key(number), "old \(number)")) }
        script.run(milliseconds: 500)
    }

    /// Nodes of release 0.3.0 send these cursors to leaders.
    @Test func `the cursors that start a scan have fixed values`() {
        #expect(BackupCursor.startForWriter == BackupCursor(scan: .zero, offset: 0))
        #expect(BackupCursor.startForReader(token: "a") == BackupCursor(scan: .zero, offset: 0xAF63_DC4C_8601_EC8D))
    }

    @Test func `the scan with the lowest rank is evicted`() throws {
        let (reader, narrow, writer) = (
            Download(script), Download(script, id: 2, prefix: "k1"), Download(script, id: 3)
        )
        writer.request.cursor = .startForWriter
        let ranks = [narrow, reader, writer].map { BackupRank($0.request, now: script.now) }
        #expect(ranks.map { rank in ranks.count(where: rank.mayReplace) } == [0, 1, 2])
        let later = BackupRank(reader.request, now: script.now + 10_000)
        #expect(ranks.map(later.mayReplace) == [true, true, false])
        for download in [writer, narrow, reader] { #expect(download.step() == .scanning) }
        for (download, rank) in zip([narrow, reader], ranks) {
            #expect(script.machines[NodeID(1)]?.backupRanks.min() == rank)
            script.machines[NodeID(1)]?.dropBackup(rank)
            #expect(download.step() == .lost)
        }
        #expect(writer.finish() == original)
    }

    @Test(arguments: 1...8, ["", "k103"])
    func `concurrent writes do not change the result`(seed: Int, prefix: String) {
        var turn = seed
        let result = Download(script, prefix: prefix).finish {
            for _ in 0..<3 {
                turn = (turn * 75 + 74) % 65_537
                let (one, other) = (key(turn % 70), key((turn + 31) % 70))
                let writes: [Operation] = [
                    .put(one, "new"), .delete(one, .none), .transact(if: [], [(one, "a"), (other, nil)]),
                ]
                script.ask(writes[turn % 3])
            }
        }
        #expect(result == original.filter { $0.key.bytes.starts(with: prefix.utf8) })
    }

    @Test func `a transaction in flight at the snapshot point is included entirely`() {
        let id = script.ask(.transact(if: [], [(key(0), "new"), (key(59), "new")]), at: NodeID(1))
        let download = Download(script)
        #expect(download.step() == .waiting)
        _ = script.ask(.transact(if: [], [(key(1), "later"), (key(59), "later")]), at: NodeID(1))
        script.settle()
        #expect(script.responses[id]?.holds == true)
        let expected = original.merging([key(0): "new", key(59): "new"]) { $1 }
        #expect(download.finish() == expected)
    }

    @Test func `a key that is deleted, purged and recreated keeps its old value`() {
        let download = Download(script)
        download.step()
        script.ask(.delete(key(50), .none))
        script.run(milliseconds: 4_000)
        #expect(script.record(key(50), on: 1) == nil)
        script.ask(.put(key(50), "new"))
        #expect(download.finish() == original)
    }

    @Test func `expiry is evaluated at the snapshot point`() {
        for number in 57...59 {
            let expiry = script.wallTime + (number == 57 ? 1 : 10)
            script.ask(.put(key(number), value: Array("old \(number)".utf8), expiresAt: expiry, .none))
        }
        script.wallTime += 5
        let download = Download(script)
        download.step()
        script.wallTime += 100
        #expect(script.ask(.get(key(58))) == .absent)
        #expect(download.finish() == original.filter { $0.key != key(57) })
    }

    @Test func `a scan waits for a write that arrived before its key expired`() {
        // The renewal waits, because the transaction locks its key.
        let expiring = Operation.put(key(57), value: Array("old 57".utf8), expiresAt: script.wallTime + 1, .none)
        let transaction = Transaction(tests: [], then: [expiring, .put(key(58), "old 58")], otherwise: [])
        _ = script.ask(.transaction(transaction), at: NodeID(1))
        _ = script.ask(.put(key(57), "renewed", .present), at: NodeID(1))
        script.wallTime += 5
        #expect(Download(script).finish() == original.merging([key(57): "renewed"]) { $1 })
    }

    @Test func `the scan outpaces inserts`() {
        var next = 60
        let result = Download(script).finish {
            for number in next..<next + 20 { script.ask(.put(key(number), "new")) }
            next += 20
        }
        #expect(result == original)
    }

    @Test func `an integrity check that the scan waits for counts as progress`() {
        // Without ticks, these keys stay in one range that is too long to verify.
        for number in 60..<260 { script.ask(.put(key(number), "new")) }
        let download = Download(script)
        for _ in 0..<100 { download.step() }
        for _ in 0..<2 {
            #expect(download.step() == .waiting)
            script.step(NodeID(1), .continueIntegrityCheck)
            #expect(download.step() == .scanning)
        }
        #expect(download.finish()?.count == 260)
    }

    @Test func `lost responses and delayed requests are harmless`() {
        let download = Download(script)
        let first = download.request
        _ = download.send(first)
        let result = download.finish { _ = (download.send(download.request), download.send(first)) }
        #expect(result == original)
        #expect(script.machines[NodeID(1)]?.activeBackups == 0)
    }

    @Test func `a cursor works only with its own scan`() {
        let download = Download(script)
        download.step()
        var changed = download.request
        changed.prefix = [UInt8(ascii: "k")]
        #expect(download.send(changed).state == .lost)
        changed = download.request
        changed.cursor?.offset = .max
        #expect(download.send(changed).state == .lost)
        script.handOver(to: 2)
        #expect(download.step() == .notLeader)
        script.elect()
        #expect(Download(script).step() == .scanning)
        #expect(download.step() == .lost)
    }

    @Test func `finished scans make way for new ones, and running scans do not`() {
        let running = (1...32).map { Download(script, id: $0) }
        for download in running { #expect(download.step() == .scanning) }
        #expect(![.scanning, .complete].contains(Download(script, id: 33).step()))
        #expect(running[0].finish() == original)
        #expect(Download(script, id: 33).finish() == original)
        #expect(running[1].finish() == original)
    }

    @Test func `an abandoned scan is dropped`() {
        let download = Download(script)
        download.step()
        script.run(milliseconds: 59_000)
        #expect(script.machines[NodeID(1)]?.activeBackups == 1)
        script.run(milliseconds: 2_000)
        #expect(script.machines[NodeID(1)]?.activeBackups == 0)
    }

    @Test func `a scan that falls too far behind fails instead of blocking writes`() {
        let large = [UInt8](repeating: 1, count: 33 << 20)
        for number in 57...58 { script.ask(.put(key(number), value: large, expiresAt: 0, .none)) }
        let download = Download(script)
        download.step()
        for number in 57...59 { #expect(script.ask(.put(key(number), "new"))?.version != nil) }
        #expect(download.step() == .overflowed)
        #expect(script.machines[NodeID(1)]?.activeBackups == 0)
    }

    @Test(arguments: [false, true]) func `a record that the backend silently drops fails the scan`(isOverwritten: Bool)
    {
        let download = Download(script)
        download.step()
        _ = script.stores[NodeID(1)]?.falsify(key(50), as: nil)
        if isOverwritten { script.ask(.put(key(50), "new")) }
        #expect(download.finish() == nil)
        #expect(script.machines[NodeID(1)]?.isQuarantined == true)
    }

    @Test func `the scan waits for the repair of a corrupt record`() {
        script.stores[NodeID(1)]?.corrupt(key(50), wholly: false)
        let download = Download(script)
        let result = download.finish { if let key = download.corrupt { script.step(NodeID(1), .corruptRecord(key)) } }
        #expect(result == original)
    }

    @Test func `raising the version floor fails no write, and the floor survives a failover`() throws {
        let floor: UInt64 = 1 << 45
        script.crash(NodeID(3))
        let id = script.ask(.put(x, "in flight"), at: NodeID(1))
        script.step(NodeID(1), .versionFloor(floor))
        script.settle()
        #expect(script.responses[id]?.version != nil)
        script.step(NodeID(1), .versionFloor(floor))
        script.step(NodeID(1), .versionFloor(.max))
        #expect(script.machines[NodeID(1)]?.leadingBallot?.counter == floor)
        for node in script.nodes { script.crash(node) }
        for node in [NodeID(2), NodeID(3)] { script.start(node) }
        script.run(milliseconds: 5_000)
        let version = try #require(script.ask(.put(y, "later"))?.version)
        #expect(version.ballot.counter > floor)
    }
}
