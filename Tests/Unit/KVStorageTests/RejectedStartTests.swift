import KVProtocols
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

/// Files that pass their checksums, but cannot be this node's. Starting on them could lose a write or a promise.
@Suite struct RejectedStartTests {
    private let disk = SimulatedDisk.withJournal()

    private func write(_ frame: JournalFrame) throws { try JournalTests.write(JournalTests.open(disk), [frame]) }

    private func expectRejection(_ code: StorageError.Code, _ text: String, _ body: () throws -> Void) {
        let error = #expect(throws: StorageError.self, performing: body)
        #expect(error?.code == code && error?.message.contains(text) == true, "\(String(describing: error))")
    }

    @Test func `a journal from another data directory`() throws {
        try write(JournalTests.frames(from: 1, [2])[0])
        expectRejection(.foreign, "another data directory") {
            _ = try JournalRecovery(
                files: disk.journal, directoryID: 8, segmentBytes: JournalTests.segmentBytes, flushedPosition: 0
            ) { position, _ in Issue.record("entry \(position) was replayed") }
        }
    }

    @Test func `a renamed segment`() throws {
        try write(JournalTests.frames(from: 1, [2])[0])
        try disk.journal.rename("segment-\(hexadecimal(1))", to: "segment-\(hexadecimal(5))")
        expectRejection(.damaged, "name does not match") { _ = try JournalTests.recover(disk) }
    }

    @Test func `an entry of an unknown kind`() throws {
        let frame = JournalTests.frames(from: 1, [1])[0]
        frame.appendEntry(length: 1)[0] = 0xFF
        try write(frame)
        expectRejection(.damaged, "entry 2 is unreadable") { _ = try JournalTests.recover(disk) }
    }

    @Test func `bytes after a frame's last entry`() throws {
        let (sample, frame) = (JournalTests.frames(from: 1, [1])[0], JournalFrame(firstPosition: 1))
        let entry = sample.seal(salt: 0, durable: 0)[JournalFrame.headerLength..<sample.byteCount]
        frame.appendEntry(length: entry.count + 1).copyBytes(from: Array(entry) + [0])
        try write(frame)
        withExtendedLifetime(sample) {}
        expectRejection(.damaged, "extra bytes") { _ = try JournalTests.recover(disk) }
    }

    @Test(arguments: [(MetadataScope.node, "the checkpoint"), (.partition(PartitionID(0)), "the state of partition 0")])
    func `unreadable metadata`(scope: MetadataScope, subject: String) throws {
        let fixture = try BitRotTests.Fixture()
        var content = fixture.world.backend.state.withLock { $0.content }
        let name = scope == .node ? StorageCheckpoint.name : StorageCheckpoint.stateName
        try #require(content.metadata[scope]?.updateValue([1], forKey: name) != nil)
        expectRejection(.damaged, subject) { _ = try fixture.open(fixture.image, content: content, from: 0) }
    }
}
