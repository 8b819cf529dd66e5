public import KVProtocols
import Synchronization

/// Disk space that a data directory reserves, so that on a full disk a node can still start, and can store the deletes
/// that free space. The ballast consists of filler files in `.kv/ballast`. They are removed when needed, a few at a
/// time, and recreated when the free space is at least twice their total size. Ballast is *used* when its files have
/// been removed.
///
/// The size is 8 MiB, in 32 files because inodes can run out too. On disks below 128 MiB it is a sixteenth of the disk,
/// but at least 1 MiB.
///
/// May be used from any thread.
public final class Ballast: Sendable {
    /// A measurement of the disk's size and free space.
    struct Measurement {
        let volumeBytes: UInt64
        let freeBytes: Int
        let freeInodes: UInt64
        /// The full size of the ballast.
        let ballastBytes: Int

        /// Whether a shortage of inodes, and not of bytes, keeps the ballast from being restored.
        var isShortOfInodes: Bool { freeInodes < 64 && freeBytes >= 2 * ballastBytes }
    }

    /// The maximum number of files that one call of `freeSome` removes.
    private static let filesPerStep = 4

    let fileBytes: Int
    private let disk: any StorageDisk
    private let path: String
    /// Held while files are created or removed.
    private let fileMutex = Mutex(())
    private let shortageFlag = Atomic<Bool>(false)
    private let halfUsedFlag = Atomic<Bool>(false)
    private let presentFileCount = Atomic<Int>(0)
    private let missingFileCount: Atomic<Int> = Atomic(0)
    private let unflushedByteLimit = Atomic<Int>(.max)
    private let unflushedFileLimit = Atomic<Int>(.max)
    private let lockedMeasurement = Mutex<Measurement?>(nil)

    init(_ disk: any StorageDisk, directory: String, fileBytes: Int = Reserves.defaultUnitBytes) {
        self.disk = disk
        self.fileBytes = fileBytes
        path = "\(directory)/.kv/ballast"
    }

    /// Whether the disk counts as full, because some ballast files have been removed and the disk does not yet have
    /// enough free space again. This state persists across restarts. While it is set, writes that only add data should
    /// be rejected.
    public var isShort: Bool { shortageFlag.load(ordering: .relaxed) }

    /// Whether half of the ballast has been used, so that the rest is reserved for deletes.
    public var isHalfUsed: Bool { halfUsedFlag.load(ordering: .relaxed) }

    /// The size of the ballast files that were removed and have not been restored.
    var usedBytes: Int { missingFileCount.load(ordering: .relaxed) * fileBytes }

    /// The size of the ballast files that exist.
    var presentBytes: Int { presentFileCount.load(ordering: .relaxed) * fileBytes }

    /// How many bytes of writes may be waiting for the journal and the backend, as of the last `measureFreeSpace`.
    ///
    /// Accepted writes cannot be withdrawn. If the disk filled up while many of them were queued, they would use all of
    /// the ballast, and leave nothing for deletes and elections. The limit therefore shrinks with the free space.
    var maximumUnflushedBytes: Int { unflushedByteLimit.load(ordering: .relaxed) }

    /// Like `maximumUnflushedBytes`, but limits the number of records, for a backend that needs an inode for each.
    var maximumUnflushedFiles: Int { unflushedFileLimit.load(ordering: .relaxed) }

    var lastMeasurement: Measurement? { lockedMeasurement.locked { $0 } }

    /// Measures the disk's free space. Keeps the previous result if the disk reports nothing.
    func measureFreeSpace() {
        if let diskSpace = try? disk.space(in: directory), diskSpace.totalBytes > 0 || diskSpace.freeBytes > 0 {
            recordMeasurement(diskSpace)
        }
    }

    func recordMeasurement(_ diskSpace: DiskSpace) {
        let (free, count) = (Int(clamping: diskSpace.freeBytes), targetFileCount(for: diskSpace))
        let quota: Int? = disk is SystemDisk ? SubvolumeQuota(of: directory)?.remainingBytes : nil
        unflushedByteLimit.store(max(min(free, quota ?? .max), count * fileBytes) / 8, ordering: .relaxed)
        unflushedFileLimit.store(max(Int(clamping: diskSpace.freeInodes), count) / 8, ordering: .relaxed)
        lockedMeasurement.locked {
            $0 = Measurement(
                volumeBytes: diskSpace.totalBytes, freeBytes: free, freeInodes: diskSpace.freeInodes,
                ballastBytes: count * fileBytes)
        }
    }

    /// Frees some of the reserved space, by removing a few ballast files.
    /// - Parameter keepsHalf: set for writes that only consume space, so that half of the ballast is left for deletes.
    /// - Returns: whether any space was freed, so that a retry may succeed.
    func freeSome(keepingHalf keepsHalf: Bool = false) -> Bool {
        fileMutex.locked { _ in
            do throws(StorageError) {
                let names = try existingFileNames().sorted()
                guard !names.isEmpty else { return false }
                let targetCount = targetFileCount(for: try disk.space(in: directory))
                let half = targetCount / 2
                let removed = names.dropFirst(keepsHalf ? half : 0).suffix(Ballast.filesPerStep)
                // The shortage is recorded even if nothing is left to free, because a node that cannot store values
                // must report a full disk.
                shortageFlag.store(true, ordering: .relaxed)
                if names.count - removed.count <= half { halfUsedFlag.store(true, ordering: .relaxed) }
                guard !removed.isEmpty else { return false }
                missingFileCount.store(max(targetCount - names.count + removed.count, 0), ordering: .relaxed)
                presentFileCount.store(names.count - removed.count, ordering: .relaxed)
                for name in removed { try disk.remove("\(path)/\(name)") }
                // Some file systems free the space only once the removal is durable.
                try disk.syncDirectory(path)
                return true
            } catch {
                // The caller finds the disk full again, and reports it.
                return false
            }
        }
    }

    /// Runs `body`. If it fails because the disk is full, frees some ballast and retries, for as long as there is
    /// ballast to free.
    public func retryingOnFullDisk<Result>(
        keepingHalf keepsHalf: Bool = false, _ body: () throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        while true {
            do throws(StorageError) {
                return try body()
            } catch {
                guard error.code == .full, freeSome(keepingHalf: keepsHalf) else { throw error }
            }
        }
    }

    /// Creates the missing files if the free space is at least twice the ballast's size, and then clears `isShort`.
    /// Writes up to 8 MiB.
    /// - Parameter reusable: the free bytes inside the backend's files. If they are at least twice the ballast's size,
    ///   `isShort` is cleared even if the files cannot be created, because a backend whose files never shrink returns
    ///   no space to the disk.
    public func fill(reusable: UInt64 = 0) {
        fileMutex.locked { _ in
            do throws(StorageError) {
                let diskSpace = try disk.space(in: directory)
                let targetCount = targetFileCount(for: diskSpace)
                // Enough reusable space in the backend ends the shortage, even if the files cannot be created.
                if reusable >= UInt64(2 * targetCount * fileBytes) { endShortage() }
                guard try createMissingFiles(targetCount, diskSpace) else { return }
                missingFileCount.store(0, ordering: .relaxed)
                presentFileCount.store(targetCount, ordering: .relaxed)
                endShortage()
            } catch {
                // The disk has less space than it reported, for instance because of a quota. The next call tries again.
            }
        }
    }

    private func endShortage() {
        shortageFlag.store(false, ordering: .relaxed)
        halfUsedFlag.store(false, ordering: .relaxed)
    }

    /// Detects ballast that an earlier process used and could not restore. Must be called when the data directory is
    /// opened.
    func detectEarlierShortage() {
        do throws(StorageError) {
            guard try disk.entryNames(in: directory).contains("ballast") else { return }
            let targetCount = targetFileCount(for: try disk.space(in: directory))
            let count = try existingFileNames().count
            presentFileCount.store(count, ordering: .relaxed)
            guard count < targetCount else { return }
            shortageFlag.store(true, ordering: .relaxed)
            missingFileCount.store(targetCount - count, ordering: .relaxed)
            halfUsedFlag.store(count <= targetCount / 2, ordering: .relaxed)
            fill()
        } catch {
            // The first write that needs space will find out whether there is any.
        }
    }

    /// The directory that contains the ballast.
    private var directory: String { String(path.dropLast("/ballast".count)) }

    private func targetFileCount(for diskSpace: DiskSpace) -> Int {
        Reserves.ballastFileCount(volumeBytes: diskSpace.totalBytes, unitBytes: fileBytes)
    }

    /// Creates the missing files if there is enough space. Returns whether all files exist.
    private func createMissingFiles(_ count: Int, _ diskSpace: DiskSpace) throws(StorageError) -> Bool {
        let targetNames = (0..<count).map { "piece-\($0 + 10)" }
        let existing = Set(try existingFileNames())
        // These files are left from an interrupted call, or from when the disk was larger.
        for name in existing.subtracting(targetNames) { try disk.remove("\(path)/\(name)") }
        let missing = targetNames.filter { !existing.contains($0) }
        guard !missing.isEmpty else { return true }
        guard diskSpace.freeBytes >= UInt64(2 * targetNames.count * fileBytes),
            diskSpace.freeInodes >= UInt64(2 * targetNames.count)
        else {
            return false
        }
        _ = try disk.makeDirectory(path)
        // Check that twice the space really exists by briefly creating a second set of files, because the reported free
        // space does not account for quotas.
        let files = missing + targetNames.map { "\($0)-again" }
        var createdCount = 0
        do throws(StorageError) {
            for name in files {
                try disk.create("\(path)/\(name)", length: fileBytes).close()
                createdCount += 1
            }
            for name in files.dropFirst(missing.count) { try disk.remove("\(path)/\(name)") }
            createdCount = missing.count
            try writeRandomBytes(missing)
        } catch {
            for name in files.prefix(createdCount) { try disk.remove("\(path)/\(name)") }
            throw error
        }
        return true
    }

    /// Fills the files with random bytes, because some file systems reserve nothing for a file that was never written,
    /// and some compress repetitive content. Nothing is synced, because missing files are recreated after a crash.
    private func writeRandomBytes(_ names: [String]) throws(StorageError) {
        let noise = makeRandomBytes()
        for name in names {
            let file = try disk.open("\(path)/\(name)")
            defer { file.close() }
            try file.write(noise, at: 0)
        }
    }

    private func existingFileNames() throws(StorageError) -> [String] {
        do throws(StorageError) {
            return try disk.entryNames(in: path).filter { $0.hasPrefix("piece-") }
        } catch {
            // Data directories from older releases have no ballast.
            guard error.cause == "ENOENT" else { throw error }
            return []
        }
    }

    /// Bytes that can't be compressed: the output of SplitMix64.
    private func makeRandomBytes() -> [UInt8] {
        var (bytes, random) = ([UInt8](), SplitMix64(seed: 1))
        bytes.reserveCapacity(fileBytes)
        while bytes.count < fileBytes {
            withUnsafeBytes(of: random.next()) { bytes.append(contentsOf: $0) }
        }
        return bytes
    }
}
