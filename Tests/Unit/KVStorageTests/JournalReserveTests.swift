import KVProtocols
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

@Suite struct JournalReserveTests {
    private static let pieceBytes = JournalTests.segmentBytes / 4

    private func pieces(_ files: SimulatedDisk) throws -> Int {
        try files.journal.names().count { $0.hasPrefix("reserve-") }
    }

    private func openWithReserve(_ files: SimulatedDisk) throws -> Journal {
        let journal = try JournalTests.open(files)
        for _ in 0..<2 { try journal.addSpares() }
        #expect(try pieces(files) == 12 && journal.reserveBytes == 12 * Self.pieceBytes && !journal.lacksSpares)
        return journal
    }

    @Test func `it is used only when no segment can be created, and is then restored`() throws {
        let files = SimulatedDisk.withJournal()
        let journal = try openWithReserve(files)
        var next: UInt64 = 1
        func write(segments: Int) throws {
            while journal.segmentCount < segments {
                try JournalTests.write(journal, JournalTests.frames(from: next, [10], padding: 100))
                next += 10
            }
        }
        try write(segments: 4)
        #expect(try pieces(files) == 12)
        files.state.withLock { $0.filesLeft = 0 }
        try write(segments: 6)
        #expect(try pieces(files) == 10 && journal.lacksSpares)
        files.state.withLock { $0.filesLeft = 100 }
        try journal.addSpares()
        #expect(try pieces(files) == 12)
        #expect(try JournalTests.recover(files, applied: 0).values.count == Int(next - 1))
    }

    @Test func `a restart keeps it, and removing the spares frees it`() throws {
        let files = SimulatedDisk.withJournal()
        try openWithReserve(files).close()
        let journal = try JournalTests.open(files)
        #expect(journal.reserveBytes == 12 * Self.pieceBytes)
        try journal.removeSpares()
        #expect(try pieces(files) == 0 && journal.spareBytes == 0)
    }

    @Test func `pieces of another segment size are deleted`() throws {
        let files = SimulatedDisk.withJournal()
        try openWithReserve(files).close()
        let reserve = try JournalReserve(files.journal, segmentBytes: 2 * JournalTests.segmentBytes)
        #expect(try reserve.bytes == 0 && pieces(files) == 0)
    }
}
