import Foundation
import KVProtocols
import KVTestSupport
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

/// The space that is reserved for a full disk.
@Suite(.timeLimit(.minutes(1))) struct BallastTests {
    private static let spacious = DiskSpace(totalBytes: 1 << 40, freeBytes: 1 << 40, freeInodes: 1 << 20)

    private func pieces(_ disk: SimulatedDisk) throws -> Int {
        try disk.entryNames(in: "/data/.kv/ballast").count
    }

    private func directory(_ disk: SimulatedDisk) throws -> DataDirectory {
        try DataDirectory(path: "/data", backendType: "fake", disk: disk, newIdentity: 7)
    }

    @Test func `the ballast allocates real disk space, releases it in pieces, and is refilled`() throws {
        let place = try TestDirectory(isCreated: false)
        let directory = try DataDirectory(path: place.path, backendType: "fake")
        let files = { () -> [String] in
            try FileManager.default.contentsOfDirectory(atPath: "\(place.path)/.kv/ballast").map {
                "\(place.path)/.kv/ballast/\($0)"
            }
        }
        directory.ballast.fill()
        var blocks = 0
        for file in try files() {
            var status = stat()
            #expect(stat(file, &status) == 0)
            blocks += Int(status.st_blocks)
        }
        #expect(blocks * 512 >= 8 << 20)
        #expect(!directory.ballast.isShort)
        var given = 0
        while directory.ballast.freeSome() { given += 1 }
        #expect(given == 8 && directory.ballast.isShort)
        #expect(try files().isEmpty)
        directory.ballast.fill()
        #expect(try files().count == 32 && !directory.ballast.isShort)
    }

    @Test("smaller disks keep a smaller ballast", arguments: [(24, 6), (8, 4), (64, 16), (100_000, 32)])
    func sizes(megabytes: Int, count: Int) throws {
        let disk = SimulatedDisk()
        let bytes = UInt64(megabytes) << 20
        disk.state.withLock { $0.space = DiskSpace(totalBytes: bytes, freeBytes: bytes, freeInodes: 1000) }
        let directory = try directory(disk)
        directory.ballast.fill()
        #expect(try pieces(disk) == count)
        // Values get at most half of the ballast, and deletes get all of it.
        while directory.ballast.freeSome(keepingHalf: true) {}
        #expect(try pieces(disk) == count / 2)
        while directory.ballast.freeSome() {}
        #expect(try pieces(disk) == 0)
    }

    @Test func `the ballast is not refilled while the disk is low, and reports the shortage until then`() throws {
        let disk = SimulatedDisk()
        disk.state.withLock { $0.space = Self.spacious }
        let directory = try directory(disk)
        directory.ballast.fill()
        #expect(directory.ballast.freeSome())
        for space in [
            DiskSpace(totalBytes: 1 << 40, freeBytes: 9 << 20, freeInodes: 1 << 20),
            DiskSpace(totalBytes: 1 << 40, freeBytes: 1 << 40, freeInodes: 9),
        ] {
            disk.state.withLock { $0.space = space }
            directory.ballast.fill()
            #expect(directory.ballast.isShort)
        }
        // Reusable space inside the backend's files counts too.
        directory.ballast.fill(reusable: 64 << 20)
        #expect(!directory.ballast.isShort)
        #expect(try pieces(disk) == 28)
    }

    /// The journal's spare files are missing, so everything that a start creates needs inodes from the ballast.
    @Test func `a disk without free inodes opens, accepts deletes, and recovers`() throws {
        let disk = SimulatedDisk()
        disk.state.withLock { $0.space = Self.spacious }
        let backend = FakeBackend()
        let events = EventQueue()
        let first = try CrashChecker.open(disk, backend, events)
        let (kept, gone) = try (Key("kept"), Key("gone"))
        let partition = PartitionID(0)
        for key in [kept, gone] { first.put(partition, key, record(key, 1, "value"), replacing: nil) }
        first.commit()
        first.journal.runWhileBusy()
        first.directory.ballast.fill()
        first.abandon()
        disk.state.withLock {
            $0.space = DiskSpace(totalBytes: 1 << 40, freeBytes: 0, freeInodes: 0)
            $0.filesLeft = 0
        }
        let storage = try CrashChecker.open(disk, backend.reopened(), events)
        #expect(try storage.read(partition, kept)?.value == Array("value".utf8))
        #expect(storage.isDiskLow && storage.degradation?.code == .full)
        storage.put(partition, gone, record(gone, 2, nil), replacing: try storage.version(partition, gone))
        storage.commit()
        storage.journal.runWhileBusy()
        while let event = events.next() { storage.handle(event) }
        #expect(storage.durablePosition == storage.appendedPosition)
        disk.state.withLock {
            $0.space = Self.spacious
            $0.filesLeft = nil
        }
        storage.directory.ballast.fill()
        #expect(storage.degradation == nil && !storage.isDiskLow)
        storage.abandon()
    }

    @Test func `unflushed writes are limited by the free space`() throws {
        let (disk, events) = (SimulatedDisk(), EventQueue())
        let storage = try CrashChecker.open(disk, FakeBackend(), events)
        defer { storage.abandon() }
        var sequence: UInt64 = 0
        /// Flushes with this much free space, and returns how many values of 64 KiB are accepted afterwards.
        func accepted(withFreeBytes bytes: UInt64) throws -> Int {
            disk.state.withLock { $0.space = DiskSpace(totalBytes: 16 << 20, freeBytes: bytes, freeInodes: 1_000) }
            storage.tick(nowMilliseconds: 1_000 * sequence)
            storage.commit()
            storage.journal.runWhileBusy()
            while let event = events.next() { storage.handle(event) }
            storage.flusher.runWhileBusy()
            while let event = events.next() { storage.handle(event) }
            for count in 0..<20 {
                if storage.isOverUnflushedLimit { return count }
                sequence += 1
                let key = try Key("key\(sequence)")
                let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: sequence)
                let value = [UInt8](repeating: 1, count: 64 << 10)
                storage.put(PartitionID(0), key, Record(key: key, version: version, value: value), replacing: nil)
            }
            return .max
        }
        #expect(try accepted(withFreeBytes: 16 << 20) == .max)
        #expect(try accepted(withFreeBytes: 4 << 20) == 8)
        #expect(!storage.isFarOverUnflushedLimit)
        #expect(try accepted(withFreeBytes: 0) == 2)
        #expect(try accepted(withFreeBytes: 2 << 20) == 4)
    }

    @Test func `a flush of deletes on a full disk gets space from the ballast, and further deletes are accepted`()
        throws
    {
        let disk = SimulatedDisk()
        disk.state.withLock { $0.space = Self.spacious }
        let backend = FakeBackend()
        let events = EventQueue()
        let storage = try CrashChecker.open(disk, backend, events)
        storage.directory.ballast.fill()
        disk.state.withLock { $0.space = DiskSpace(totalBytes: 1 << 40, freeBytes: 0, freeInodes: 0) }
        backend.state.withLock { $0.failures = [SimulatedDisk.full, SimulatedDisk.full] }
        let key = try Key("gone")
        storage.put(PartitionID(0), key, record(key, 1, nil), replacing: nil)
        storage.commit()
        storage.journal.runWhileBusy()
        while let event = events.next() { storage.handle(event) }
        storage.tick(nowMilliseconds: 1000)
        storage.flusher.runWhileBusy()
        #expect(try backend.read(PartitionID(0), key)?.isTombstone == true)
        while let event = events.next() { storage.handle(event) }
        #expect(storage.isDiskLow && storage.degradation?.code == .full)
        #expect(try pieces(disk) == 24)
        #expect(storage.spacePolicy(for: 100).decideAsLeader(write: .init(.deletes, bytes: 100)) == .accept)
        #expect(storage.spacePolicy(for: 100).decideAsLeader(write: .init(.values, bytes: 100)) == .full)
        storage.put(PartitionID(0), try Key("next"), record(try Key("next"), 2, nil), replacing: nil)
        storage.commit()
        storage.journal.runWhileBusy()
        while let event = events.next() { storage.handle(event) }
        #expect(storage.durablePosition == storage.appendedPosition)
        storage.abandon()
    }

    @Test func `a large transaction record leaves half of the ballast for deletes`() throws {
        let (disk, backend, events) = (SimulatedDisk(), FakeBackend(), EventQueue())
        disk.state.withLock { $0.space = Self.spacious }
        let storage = try CrashChecker.open(disk, backend, events)
        defer { storage.abandon() }
        storage.directory.ballast.fill()
        backend.state.withLock { $0.failures = Array(repeating: SimulatedDisk.full, count: 20) }
        let key = try Key("large")
        let write = KeyRecord(key: key, record: record(key, 1, String(repeating: "v", count: 300 << 10)))
        storage.save(
            PartitionID(0), Register(version: write.record.version, entries: [.init(expected: [], writes: [write])]))
        storage.commit()
        storage.journal.runWhileBusy()
        while let event = events.next() { storage.handle(event) }
        storage.tick(nowMilliseconds: 1000)
        storage.flusher.runWhileBusy()
        #expect(try pieces(disk) == 16)
    }

    @Test func `deletes are flushed ahead of an earlier value that does not fit on the disk`() throws {
        let backend = FakeBackend()
        let events = EventQueue()
        let storage = try CrashChecker.open(SimulatedDisk(), backend, events)
        let (value, gone, partition) = try (Key("a"), Key("b"), PartitionID(0))
        func work() {
            storage.commit()
            storage.journal.runWhileBusy()
            while let event = events.next() { storage.handle(event) }
            storage.tick(nowMilliseconds: storage.nowMilliseconds + 2000)
            storage.flusher.runWhileBusy()
            while let event = events.next() { storage.handle(event) }
        }
        backend.state.withLock { $0.failures = [SimulatedDisk.full] }
        storage.put(partition, value, record(value, 1, "value"), replacing: nil)
        work()
        #expect(storage.degradation?.code == .full && storage.isDiskLow)
        storage.put(partition, gone, record(gone, 2, nil), replacing: nil)
        work()
        #expect(storage.flushedPosition == storage.appendedPosition && storage.degradation == nil)
        let keys = backend.state.withLock { $0.batches }.map { batch in
            batch.compactMap { if case .put(_, let key, _) = $0 { key } else { nil } }
        }
        #expect(keys.filter { !$0.isEmpty } == [[gone], [value]])
        #expect(try storage.everything(partition).count == 2)
        storage.abandon()
    }

    @Test func `the ballast is not created unless the quota allows twice its size`() throws {
        let disk = SimulatedDisk()
        let directory = try directory(disk)
        disk.state.withLock {
            $0.space = Self.spacious
            $0.filesLeft = 50
        }
        directory.ballast.fill()
        #expect(try pieces(disk) == 0)
        #expect(disk.state.withLock { $0.filesLeft } == 50)
        disk.state.withLock { $0.filesLeft = 64 }
        directory.ballast.fill()
        #expect(try pieces(disk) == 32)
    }

    @Test func `a disk that fills up again before the ballast is restored is reported as full`() throws {
        let disk = SimulatedDisk()
        disk.state.withLock { $0.space = Self.spacious }
        let ballast = try directory(disk).ballast
        ballast.fill()
        while ballast.freeSome(keepingHalf: true) {}
        disk.state.withLock { $0.space.freeBytes = 0 }
        ballast.fill(reusable: 16 << 20)
        #expect(!ballast.isShort && !ballast.isHalfUsed)
        #expect(!ballast.freeSome(keepingHalf: true))
        #expect(ballast.isShort && ballast.isHalfUsed)
    }

    @Test func `a ballast shortage persists across a restart`() throws {
        let disk = SimulatedDisk()
        disk.state.withLock { $0.space = Self.spacious }
        let first = try directory(disk)
        first.ballast.fill()
        while first.ballast.freeSome(keepingHalf: true) {}
        first.release()
        disk.state.withLock { $0.space.freeBytes = 0 }
        let second = try directory(disk)
        #expect(second.ballast.isShort && second.ballast.isHalfUsed)
        #expect(first.ballast.usedBytes == 4 << 20 && second.ballast.usedBytes == 4 << 20)
        second.release()
        disk.state.withLock { $0.space.freeBytes = 1 << 40 }
        let third = try directory(disk)
        #expect(!third.ballast.isShort && !third.ballast.isHalfUsed)
        #expect(third.ballast.usedBytes == 0)
        #expect(try pieces(disk) == 32)
    }

    /// Simulates a disk that has space for a few deletes at a time.
    @Test func `deletes are retried in smaller batches until one fits on the disk`() throws {
        let backend = FakeBackend()
        let events = EventQueue()
        let storage = try CrashChecker.open(SimulatedDisk(), backend, events)
        let partition = PartitionID(0)
        let keys = try (0..<8).map { try Key("k\($0)") }
        for key in keys { storage.put(partition, key, record(key, 1, nil), replacing: nil) }
        storage.commit()
        storage.journal.runWhileBusy()
        var job = storage.makeFlushJob()
        backend.state.withLock { $0.failures = [SimulatedDisk.full, SimulatedDisk.full, SimulatedDisk.full] }
        try job.applyDeletes(backend)
        #expect(backend.state.withLock { $0.batches }.map(\.count) == [1, 1, 3, 5])
        for key in keys { #expect(try backend.read(partition, key)?.isTombstone == true) }
        storage.abandon()
    }

    private func journal(_ directory: DataDirectory) throws -> (Journal, entries: Int) {
        var entries = 0
        let found = try JournalRecovery(
            files: directory.journal, directoryID: 7, segmentBytes: 1 << 20, flushedPosition: 0
        ) {
            _, _ in
            entries += 1
        }
        return (try Journal(found, segmentBytes: 1 << 20), entries)
    }

    private func write(_ position: UInt64, to journal: Journal) throws {
        let frame = JournalFrame(firstPosition: position)
        _ = frame.append(nodeMetadata: "name", [1, 2, 3])
        var frames = [frame][...]
        try journal.write(&frames) { _ in }
        journal.close()
    }

    /// Simulates a disk whose remaining space another process has taken.
    @Test func `the journal continues in a short segment if a full-size one does not fit`() throws {
        let place = try TestDirectory(isCreated: false)
        let disk = TightDisk(limit: 512 << 10)
        let directory = try DataDirectory(path: place.path, backendType: "fake", disk: disk, newIdentity: 7)
        let (first, _) = try journal(directory)
        #expect(first.totalSegmentBytes == 128 << 10)
        try write(1, to: first)
        let (second, entries) = try journal(directory)
        #expect(entries == 1 && second.durablePosition == 1)
        second.close()
    }

    @Test func `startup reclaims the unused space of the last segment`() throws {
        let place = try TestDirectory(isCreated: false)
        let disk = TightDisk(limit: (1 << 20) + (64 << 10))
        let directory = try DataDirectory(path: place.path, backendType: "fake", disk: disk, newIdentity: 7)
        try write(1, to: try journal(directory).0)
        let (second, entries) = try journal(directory)
        #expect(entries == 1 && second.segmentCount == 2)
        // All of that space, minus a short segment for partly used blocks.
        let unusedKibibytes = 2_048 - Int(second.totalSegmentBytes >> 10)
        #expect(128...136 ~= unusedKibibytes)
        try write(2, to: second)
        // Files with holes get all their space allocated again before they are written.
        let (third, found) = try journal(directory)
        #expect(found == 2)
        try third.release(upTo: 2)
        try third.truncateForCleanStop(flushedPosition: 2)
        third.close()
        let last = try #require(try directory.journal.names().filter { $0.hasPrefix("segment-") }.max())
        var status = stat()
        #expect(stat("\(directory.journal.path)/\(last)", &status) == 0)
        #expect(Int(status.st_blocks) * 512 >= 1 << 20)
    }
}

/// The real disk, with limited space for the files in one directory.
private struct TightDisk: StorageDisk {
    let limit: Int
    private let disk = SystemDisk()

    init(limit: Int) { self.limit = limit }

    func create(_ path: String, length: Int) throws(StorageError) -> any StorageFile {
        let directory = String(path.prefix(upTo: path.lastIndex(of: "/") ?? path.startIndex))
        var used = 0
        for name in try disk.entryNames(in: directory) {
            var status = stat()
            if stat("\(directory)/\(name)", &status) == 0 { used += Int(status.st_blocks) * 512 }
        }
        guard used + length <= limit else { throw SimulatedDisk.full }
        return try disk.create(path, length: length)
    }
    func makeDirectory(_ path: String) throws(StorageError) -> DirectoryCreation { try disk.makeDirectory(path) }
    func permissions(ofDirectory path: String) throws(StorageError) -> UInt32? {
        try disk.permissions(ofDirectory: path)
    }
    func entryNames(in directory: String) throws(StorageError) -> [String] { try disk.entryNames(in: directory) }
    func open(_ path: String) throws(StorageError) -> any StorageFile { try disk.open(path) }
    func rename(_ path: String, to new: String) throws(StorageError) { try disk.rename(path, to: new) }
    func remove(_ path: String) throws(StorageError) { try disk.remove(path) }
    func syncDirectory(_ path: String) throws(StorageError) { try disk.syncDirectory(path) }
    func space(in directory: String) throws(StorageError) -> DiskSpace { try disk.space(in: directory) }
    func lock(_ path: String) throws(StorageError) -> any StorageLock { try disk.lock(path) }
}
