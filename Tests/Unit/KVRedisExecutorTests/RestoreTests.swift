import KVProtocols
import Testing

@testable import KVRedisCommands
@testable import KVRedisExecutor

@Suite struct RestoreTests {
    private static let root: Key = FakePartition.layout.rootKey
    private static let fill: String = "RPUSH list " + (0..<100).map(String.init).joined(separator: " ")

    private let partition = FakePartition()
    private let listener: FakeListener

    init() { listener = partition.addListener() }

    private func begin() { partition.store(RestoreMarker(restoreID: 1, runID: 2).encoded, at: Self.root) }
    private func finish() throws { partition.store(try Root(encoded: nil).encoded, at: Self.root) }

    @Test func commandsAreNotAppliedUntilTheRestoreHasFinished() throws {
        listener.run("SET key 1")
        begin()
        #expect(listener.run("GET key") == "unavailable")
        #expect(listener.run("INCR key") == "unavailable")
        let waiting = listener.start("INCR key")
        partition.run(for: 100)
        partition.store(Array("7".utf8), at: FakePartition.key("key"))
        try finish()
        partition.run(for: 100)
        #expect(waiting.text == ":8")
    }

    @Test func aWriteThatPrecededTheRestoreGetsItsStoredReply() {
        listener.nextFates = [.responseLost]
        let result = listener.start("INCR key")
        partition.run { !partition.stored("0/").isEmpty }
        begin()
        partition.run(for: 400)
        #expect(result.text == ":1")
    }

    @Test func aReclaimTaskWaitsUntilItsCollectionCanHaveBeenRestored() throws {
        listener.run(Self.fill)
        listener.run("PEXPIRE list 1000")
        let (head, pages) = (FakePartition.key("list"), partition.stored("!p/"))
        let value = try #require(partition.records.removeValue(forKey: head)?.value)
        begin()
        partition.run(for: 3_000)
        #expect(partition.stored("!p/") == pages)
        partition.store(value, at: head, expiresAt: partition.wallMilliseconds + 2_000)
        try finish()
        #expect(listener.run("LINDEX list 50") == "$2 50")
        partition.run(for: 4_000)
        #expect(partition.stored("!p/") + partition.stored("!r/") == [])
    }

    @Test func aBlockedClientIsServedFromTheRestoredDatabase() throws {
        listener.run("RPUSH list job")
        let value = try #require(partition.records[FakePartition.key("list")]?.value)
        listener.run("DEL list")
        let blocked = listener.start("BLPOP list 0")
        partition.run(for: 200)
        begin()
        partition.store(value, at: FakePartition.key("list"))
        try finish()
        partition.run(for: 1_500)
        #expect(blocked.text == "*2 $4 list $3 job")
    }

    @Test func theRestoreMarkerHasAFixedFormat() {
        let marker = RestoreMarker(restoreID: 5, runID: 128)
        #expect(marker.encoded == Envelope.magic + [1, 17, 0, 5, 128, 1])
        #expect(RestoreMarker(encoded: marker.encoded) == marker)
        #expect(throws: MalformedBytes.self) { try Root(encoded: marker.encoded) }
    }
}
