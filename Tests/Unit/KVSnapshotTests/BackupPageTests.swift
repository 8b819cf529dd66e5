import KVProtocols
import KVSnapshot
import Testing

@Suite struct BackupPageTests {
    @Test func `a page is parsed only if it is intact`() throws {
        let key = try Key("line\nbreak")
        let record = Record(key: key, version: .zero, value: [10, 0, 255], expiresAt: 5)
        let bytes = try BackupPage.encode(
            .more, cursor: "c", counter: 9, records: [KeyRecord(key: key, record: record)])
        #expect(try BackupPage(bytes).records() == [SnapshotRecord(key: key, record: record)])
        for length in bytes.indices {
            #expect(throws: SnapshotError.self) { try BackupPage(Array(bytes.prefix(length))).records() }
        }
        #expect(throws: SnapshotError.self) { try BackupPage(Array(bytes.dropLast()) + [0]).records() }
    }
}
