import KVProtocols
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

@Suite struct JournalReserveTests {
    private static let length = 8 * JournalTests.segmentBytes
    private static let wholeSpace = length - length / 8 - SegmentHeader.length
    private let files = SimulatedDisk.withJournal()

    private func open(applied: UInt64 = 0) throws -> Journal {
        let recovery = try JournalTests.recover(files, applied: applied).recovery
        return try Journal(recovery, segmentBytes: JournalTests.segmentBytes, reserveLengths: Self.length...Self.length)
    }

    private func reserves() throws -> [String] { try files.journal.names().filter { $0.hasPrefix("reserve") } }

    private func openWithReserve() throws -> Journal {
        let journal = try open()
        for _ in 0..<2 { try journal.addSpares() }
        #expect(try reserves() == ["reserve"] && journal.remainingReserveBytes == Self.wholeSpace)
        #expect(journal.missingSpareBytes == 0)
        return journal
    }

    /// Each frame takes more than half of a segment's capacity.
    private func write(_ journal: Journal, frames: Int) throws {
        for _ in 0..<frames {
            try JournalTests.write(journal, JournalTests.frames(from: journal.durablePosition + 1, [1], padding: 3_000))
        }
    }

    @Test func `the reserve is used only when no segment can be created, and needs no free space`() throws {
        let journal = try openWithReserve()
        try write(journal, frames: 4)
        #expect(journal.remainingReserveBytes == Self.wholeSpace)
        files.state.withLock { $0.rejectsFiles = true }
        try write(journal, frames: 10)
        #expect(try reserves().isEmpty && journal.segmentCount == 5)
        let used = JournalTests.frames(from: 5, Array(repeating: 1, count: 10), padding: 3_000).map(\.paddedLength)
        #expect(journal.remainingReserveBytes == Self.wholeSpace - used.reduce(0, +) && journal.preallocatedBytes == 0)
        try write(journal, frames: 10)
        #expect(journal.remainingReserveBytes == 0, "the last frames used the part for deletes")
        let error = #expect(throws: StorageError.self) { try write(journal, frames: 1) }
        #expect(error?.code == .full)
        #expect(try JournalTests.recover(files).values.count == 24)
    }

    @Test func `the reserve is restored once everything is flushed, even if the disk is still full`() throws {
        let journal = try openWithReserve()
        files.state.withLock { $0.rejectsFiles = true }
        for _ in 0..<3 {
            try write(journal, frames: 12)
            #expect(try reserves().isEmpty)
            try journal.release(upTo: journal.durablePosition - 1)
            #expect(try reserves().isEmpty)
            try journal.release(upTo: journal.durablePosition)
            #expect(try reserves() == ["reserve"] && journal.remainingReserveBytes == Self.wholeSpace)
        }
        try write(journal, frames: 3)
        #expect(try JournalTests.recover(files, applied: 36).values.keys.sorted() == [37, 38, 39])
    }

    /// A copy-on-write file system can reject a part of a write into allocated space.
    @Test func `the journal stays in the reserve while a failed write may have stored whole frames`() throws {
        let journal = try openWithReserve()
        files.state.withLock { $0.rejectsFiles = true }
        try write(journal, frames: 4)
        try journal.release(upTo: 3)
        var frames = JournalTests.frames(from: 5, [1, 1, 1, 1], padding: 100)[...]
        files.state.withLock { $0.isFull = true }
        #expect(throws: StorageError.self) { try journal.write(&frames) { _ in } }
        files.state.withLock { $0.isFull = false }
        try journal.release(upTo: 4)
        #expect(try reserves().isEmpty, "the next segment would overlap frames 5 and 6 until this one is released")
        try journal.write(&frames) { _ in }
        #expect(try JournalTests.recover(files, applied: 4).values.keys.sorted() == [5, 6, 7, 8])
        try journal.release(upTo: 8)
        #expect(try reserves() == ["reserve"])
    }

    /// A rename needs space on a copy-on-write file system.
    @Test func `a failed rename to or from the reserve loses neither a frame nor the reserve`() throws {
        let journal = try openWithReserve()
        files.state.withLock { $0.rejectsFiles = true }
        try write(journal, frames: 2)
        files.state.withLock { $0.rejectedRename = "reserve" }
        let error = #expect(throws: StorageError.self) { try write(journal, frames: 1) }
        #expect(
            try error?.code == .full && reserves() == ["reserve"] && journal.remainingReserveBytes == Self.wholeSpace)
        // First the spare file cannot become a segment, and then the released segment cannot become the reserve.
        for name in ["spare", "reserve"] {
            files.state.withLock { $0.rejectedRename = nil }
            try write(journal, frames: 3)
            try journal.release(upTo: journal.durablePosition - 1)
            files.state.withLock { $0.rejectedRename = name }
            try journal.release(upTo: journal.durablePosition)
            #expect(try reserves().isEmpty)
            #expect(try JournalTests.recover(files, applied: journal.durablePosition - 1).values.count == 1)
        }
        files.state.withLock { $0.rejectedRename = nil }
        try journal.release(upTo: journal.durablePosition)
        #expect(try reserves() == ["reserve"] && journal.remainingReserveBytes == Self.wholeSpace)
        try write(journal, frames: 3)
        #expect(try JournalTests.recover(files, applied: 8).values.keys.sorted() == [9, 10, 11])
    }

    @Test func `a reserve that was replaced is deleted on release`() throws {
        let journal = try openWithReserve()
        files.state.withLock { $0.rejectsFiles = true }
        try write(journal, frames: 3)
        files.state.withLock { $0.rejectsFiles = false }
        try journal.addSpares()
        for _ in 0..<2 { try journal.release(upTo: journal.durablePosition) }
        let lengths = try files.journal.names().map { try files.journal.open($0).length }
        #expect(try lengths.count { $0 == Self.length } == 1 && reserves() == ["reserve"])
    }

    @Test(arguments: 0..<20 as Range<UInt64>) func `a crash while the reserve is reused loses no frame`(seed: UInt64)
        throws
    {
        var randomness = Randomness(seed: seed)
        let journal = try openWithReserve()
        files.state.withLock { $0.rejectsFiles = true }
        try write(journal, frames: 12)
        for _ in 0..<2 { try journal.release(upTo: 12) }
        let calls = files.state.withLock { $0.calls } + 1 + Int(seed)
        files.state.withLock { $0.failing = calls..<Int.max }
        #expect(throws: StorageError.self) { try write(journal, frames: 12) }
        files.crash(&randomness)
        let found = try JournalTests.recover(files, applied: 12)
        #expect(found.recovery.lastPosition >= journal.durablePosition)
        #expect(found.values.allSatisfy { $1 == JournalTests.content($0, 3_000) })
        #expect(found.values.count == Int(found.recovery.lastPosition) - 12)
    }

    @Test(arguments: [0, 1]) func `no reserve is created unless the quota has space for two`(filesLeft: Int) throws {
        let journal = try open()
        try journal.addSpares()
        files.state.withLock { $0.filesLeft = filesLeft }
        try journal.addSpares()
        #expect(try reserves().isEmpty && files.state.withLock { $0.filesLeft } == filesLeft)
        #expect(journal.remainingReserveBytes == nil && journal.missingSpareBytes == 0)
    }

    @Test func `the reserve survives a restart on a full disk`() throws {
        let first = try openWithReserve()
        try write(first, frames: 2)
        files.state.withLock { $0.rejectsFiles = true }
        #expect(throws: StorageError.self) { try first.truncateForCleanStop(flushedPosition: 2) }
        let recovery = try JournalTests.recover(files).recovery
        let journal = try Journal(
            recovery, segmentBytes: JournalTests.segmentBytes, reserveLengths: Self.length...Self.length
        ) {
            files.state.withLock { $0.rejectsFiles = false }
            return true
        }
        #expect(journal.remainingReserveBytes == Self.wholeSpace)
        try journal.removeSpares()
        #expect(try reserves().isEmpty && journal.spareBytes == 0)
    }

    @Test(arguments: [true, false]) func `an operator may delete the reserve and the spare segment`(removesSpares: Bool)
        throws
    {
        let journal = try openWithReserve()
        for name in try files.journal.names() where !name.hasPrefix("segment-") { try files.journal.remove(name) }
        if removesSpares { try journal.removeSpares() }
        files.state.withLock { $0.rejectsFiles = true }
        let error = #expect(throws: StorageError.self) { try write(journal, frames: 2) }
        #expect(error?.code == .full && journal.missingSpareBytes > 0)
        files.state.withLock { $0.rejectsFiles = false }
        try write(journal, frames: 2)
        #expect(try JournalTests.recover(files).values.count == 3)
    }

    @Test func `a journal that starts without any other space continues in the reserve`() throws {
        try write(openWithReserve(), frames: 2)
        files.state.withLock { $0.rejectsFiles = true }
        let journal = try open()
        #expect(try journal.remainingReserveBytes == Self.wholeSpace && reserves().isEmpty)
        try write(journal, frames: 10)
        #expect(try JournalTests.recover(files).values.count == 12)
    }

    @Test func `deleted spare files are reported and created again`() throws {
        let journal = try openWithReserve()
        let (names, bytes) = (try files.journal.names(), journal.spareBytes)
        for name in names where !name.hasPrefix("segment") { try files.journal.remove(name) }
        journal.checkSpares()
        #expect(
            journal.missingReserveBytes == Self.length && journal.remainingReserveBytes == nil
                && journal.spareBytes == 0)
        for _ in 0..<2 { try journal.addSpares() }
        #expect(try files.journal.names() == names && journal.missingReserveBytes == 0 && journal.spareBytes == bytes)
    }

    @Test func `the reserve grows after a write that is too large for it, and keeps its size on restart`() throws {
        let lengths = Self.length...4 * Self.length
        var reserve = try JournalReserve(files.journal, lengths: lengths)
        try reserve.create()
        reserve.raiseTargetLength(forFrameLength: Self.length / 2)
        #expect(!reserve.needsFile)
        reserve.raiseTargetLength(forFrameLength: Self.length / 2 + 1)
        #expect(reserve.needsFile && reserve.exists && reserve.length == Self.length)
        try reserve.create()
        #expect(try reserves() == ["reserve"] && files.journal.open("reserve").length == lengths.upperBound)
        let adopted = try JournalReserve(files.journal, lengths: lengths)
        #expect(adopted.exists && !adopted.needsFile && adopted.length == lengths.upperBound)
    }

    @Test func `leftover files are deleted, and so is a sparse reserve on a full disk`() throws {
        for (name, length) in [("reserve", 0), ("reserve-probe", Self.length)] {
            try files.journal.create(name, length: length).close()
        }
        try openWithReserve().close()
        files.state.withLock { $0.hasUnfillableHoles = true }
        #expect(try !JournalReserve(files.journal, lengths: Self.length...Self.length).exists && reserves().isEmpty)
    }
}
