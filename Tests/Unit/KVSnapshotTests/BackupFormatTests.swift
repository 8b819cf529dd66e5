import Foundation
import KVProtocols
import KVSnapshot
import Testing

/// The formats of backups, as release 0.3.0 writes them. The order of JSON fields is not fixed.
@Suite struct BackupFormatTests {
    private func sorted(_ value: some Encodable) throws -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        return String(decoding: try encoder.encode(value), as: UTF8.self)
    }

    @Test func `a page consists of a JSON header line followed by the records`() throws {
        let key = try Key("k")
        let version = Version(ballot: Ballot(counter: 2, node: NodeID(3)), sequence: 4)
        let record = Record(key: key, version: version, value: [7, 8], expiresAt: 5)
        let header = #"{"counter":9,"cursor":"2.3.4-1","records":1,"state":"more"}"#
        let fields: [[UInt8]] = [
            [1, 0, 0x6B], [1, 0], [0x86, 0x5E, 0x70, 0xD6], [2, 0, 0, 0, 0, 0, 0, 0], [3, 0, 0, 0],
            [4, 0, 0, 0, 0, 0, 0, 0], [5, 0, 0, 0, 0, 0, 0, 0], [2, 0, 0, 0], [7, 8],
        ]
        let payload = Array(fields.joined())

        let written = try BackupPage.encode(
            .more, cursor: "2.3.4-1", counter: 9, records: [KeyRecord(key: key, record: record)])
        #expect(Array(written.dropFirst(header.utf8.count)) == [10] + payload)
        #expect(try sorted(BackupPage(written).header) == header)

        let page = try BackupPage(Array(header.utf8) + [10] + payload)
        #expect(page.header.state == .more && page.header.cursor == "2.3.4-1" && page.header.counter == 9)
        #expect(try page.records() == [SnapshotRecord(key: key, record: record)])
        let states: [BackupPage.State] = [.more, .complete, .lost, .overflowed]
        #expect(try sorted(states) == #"["more","complete","lost","overflowed"]"#)
    }

    @Test func `a node reports its support for backups with the cluster level`() throws {
        let text = #"{"available":true,"level":9,"may_raise_versions":false,"partitions":4}"#
        #expect(try sorted(BackupSupport(partitions: 4, isAvailable: true, mayRaiseVersions: false, level: 9)) == text)
        let support = try JSONDecoder().decode(BackupSupport.self, from: Data(text.utf8))
        #expect(support.partitions == 4 && support.level == 9 && support.isAvailable && !support.mayRaiseVersions)
    }

    /// The value of `tokens` is also the content of the file that `kv security save` writes.
    @Test func `the header of a snapshot holds tokens and revocations`() throws {
        var token = TokenLedger.Token(name: "a", sha256: "0b", rights: "read", prefix: "c")
        token.revision = 3
        var head = SnapshotHead(source: .cluster, name: "demo", createdAt: 5, prefix: "")
        (head.isPointInTime, head.counter, head.tokens) = (true, 2, TokenLedger(tokens: [token], revoked: ["0d"]))
        let text = """
            {"counter":2,"created_at":5,"format":1,"name":"demo","point_in_time":true,"prefix":"","source":"cluster",\
            "tokens":{"revoked":["0d"],"tokens":[{"name":"a","prefix":"c","revision":3,"rights":"read","sha256":"0b"}]}}
            """
        #expect(try sorted(head) == text)
        #expect(try JSONDecoder().decode(SnapshotHead.self, from: Data(text.utf8)) == head)
    }
}
