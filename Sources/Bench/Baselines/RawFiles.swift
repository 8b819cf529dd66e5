import CFileSystem
import Glibc
import KVBackendBench
import KVProtocols
import Synchronization
import SystemPackage

/// The baseline for the file backend. It makes the minimal system calls for a durable store with one file per key, in
/// the file backend's layout. It is the checked baseline if `verifiesReads` is set, and otherwise the raw baseline (see
/// `Baselines`).
final class RawFiles: BenchTarget {
    /// The minimum number of files for which one `syncfs` replaces an `fsync` of each file, as in the file backend.
    private static let syncfsThreshold = 32
    static let headerAttributeName = "user.kv.record"

    private let directory: String
    private let verifiesReads: Bool
    private let valuesDirectory: Int32
    private let temporaryDirectory: Int32
    /// The sorted keys of each partition, built by `prepareScans`.
    private let sortedKeys = Mutex<[PartitionID: [Key]]>([:])

    init(_ directory: String, verifiesReads: Bool) throws(StorageError) {
        self.directory = directory
        self.verifiesReads = verifiesReads
        valuesDirectory = openDirectory(directory)
        try RawFiles.check(valuesDirectory, "open", directory)
        let temporaryDirectoryName = ".backend-temporary"
        if mkdirat(valuesDirectory, temporaryDirectoryName, 0o700) != 0, errno != EEXIST {
            try RawFiles.check(-1, "mkdirat", directory)
        }
        temporaryDirectory = openat(valuesDirectory, temporaryDirectoryName, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        try RawFiles.check(temporaryDirectory, "openat", directory)
    }

    @discardableResult
    static func check<Number: SignedInteger>(
        _ result: Number, _ call: String, _ path: String
    ) throws(StorageError) -> Number {
        guard result >= 0 else { throw Baselines.failure(call, Errno(rawValue: errno).description, path) }
        return result
    }

    func apply(_ batch: [StorageOperation]) throws(StorageError) {
        let putCount = batch.count { if case .put = $0 { true } else { false } }
        let usesSyncfs = putCount >= RawFiles.syncfsThreshold
        // Without `syncfs`, each file stays open until its own `fsync`. Fewer than `syncfsThreshold` are open.
        var files: [Int32] = []
        defer { for file in files { closeFile(file) } }
        var stagedCount = 0
        var hasPurges = false
        for operation in batch {
            switch operation {
            case .put(_, _, let record):
                let file = try writeTemporaryFile(record, number: stagedCount)
                stagedCount += 1
                if usesSyncfs { closeFile(file) } else { files.append(file) }
            case .purge: hasPurges = true
            default: throw Baselines.unsupported(directory)
            }
        }
        // Reject a batch with both puts and purges. A put and a purge of the same key would have to keep their order,
        // and the benchmark's batches have only one kind of operation.
        guard putCount == 0 || !hasPurges else { throw Baselines.unsupported(directory) }
        try usesSyncfs ? syncFileSystem() : sync(files)
        var number = 0
        for operation in batch {
            switch operation {
            case .put(_, let key, _):
                let result = RawFiles.withFileName(key) { renameIntoPlace(RawFiles.temporaryName(number), $0) }
                try RawFiles.check(result, "renameat", directory)
                number += 1
            case .purge(_, let key):
                let result = RawFiles.withFileName(key) { unlinkat(valuesDirectory, $0, 0) }
                if result != 0, errno != ENOENT { try RawFiles.check(result, "unlinkat", directory) }
            default: throw Baselines.unsupported(directory)
            }
        }
        try RawFiles.check(fsync(valuesDirectory), "fsync", directory)
    }

    /// Renames a temporary file to a key's name. If the key has a file, the two files are exchanged, so that a later
    /// batch reuses the old file as a temporary file, as in the file backend.
    private func renameIntoPlace(_ temporaryName: String, _ keyFileName: UnsafePointer<CChar>) -> Int32 {
        if renameat2(temporaryDirectory, temporaryName, valuesDirectory, keyFileName, UInt32(KV_RENAME_EXCHANGE)) == 0 {
            return 0
        }
        return renameat(temporaryDirectory, temporaryName, valuesDirectory, keyFileName)
    }

    /// Writes one temporary file and leaves it open.
    private func writeTemporaryFile(_ record: Record, number: Int) throws(StorageError) -> Int32 {
        let file = openat(
            temporaryDirectory, RawFiles.temporaryName(number), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        try RawFiles.check(file, "openat", directory)
        do throws(StorageError) {
            var status = stat()
            try RawFiles.check(fstat(file, &status), "fstat", directory)
            let length = record.value?.count ?? 0
            if Int(status.st_size) > length {
                try RawFiles.check(ftruncate(file, off_t(length)), "ftruncate", directory)
            }
            if let value = record.value, !value.isEmpty {
                let count = try RawFiles.check(write(file, value, value.count), "write", directory)
                guard count == value.count else { throw Baselines.failure("write", "the disk is full", directory) }
            }
            let code = withUnsafeTemporaryAllocation(byteCount: RecordHeader.length, alignment: 8) { header in
                RecordHeader(record).write(to: header)
                return fsetxattr(file, RawFiles.headerAttributeName, header.baseAddress, header.count, 0)
            }
            try RawFiles.check(code, "fsetxattr", directory)
        } catch {
            closeFile(file)
            throw error
        }
        return file
    }

    private func syncFileSystem() throws(StorageError) {
        try RawFiles.check(syncfs(valuesDirectory), "syncfs", directory)
    }

    private func sync(_ files: [Int32]) throws(StorageError) {
        for file in files where files.count > 1 {
            _ = sync_file_range(file, 0, 0, UInt32(KV_SYNC_FILE_RANGE_WRITE))
        }
        for file in files { try RawFiles.check(fsync(file), "fsync", directory) }
    }

    private static func temporaryName(_ number: Int) -> String { String(number, radix: 16) }

    /// Runs `body` with the key's file name. In the benchmark's keys, only the slash needs escaping.
    static func withFileName<Result>(_ key: Key, _ body: (UnsafePointer<CChar>) -> Result) -> Result {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: key.bytes.count * 3 + 1) { name in
            var count = 0
            for byte in key.bytes {
                if byte == UInt8(ascii: "/") {
                    for escaped in "%2F".utf8 {
                        name[count] = CChar(bitPattern: escaped)
                        count += 1
                    }
                } else {
                    name[count] = CChar(bitPattern: byte)
                    count += 1
                }
            }
            name[count] = 0
            // The buffer always has at least one byte, so it always has an address.
            guard let start = name.baseAddress else { return body("") }
            return body(UnsafePointer(start))
        }
    }

    func makeReader() throws(StorageError) -> any BenchReader {
        RawFilesReader(directory, valuesDirectory, verifiesReads: verifiesReads, sortedKeys: sortedKeys.withLock { $0 })
    }

    /// Lists and sorts the file names, because a directory is unordered.
    func prepareScans() throws(StorageError) {
        guard let stream = opendir(directory) else { return _ = try RawFiles.check(-1, "opendir", directory) }
        defer { closedir(stream) }
        var found: [PartitionID: [Key]] = [:]
        while let entry = readdir(stream) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) { Array($0.prefix { $0 != 0 }) }
            guard name.first != UInt8(ascii: ".") else { continue }
            let text = String(decoding: name, as: UTF8.self).split(separator: "%2F", omittingEmptySubsequences: false)
            let key = Key(unchecked: Array(text.joined(separator: "/").utf8))
            found[key.partition(of: BenchKeys.partitionCount), default: []].append(key)
        }
        for partition in found.keys { found[partition]?.sort() }
        sortedKeys.withLock { $0 = found }
    }

    func close() throws(StorageError) {
        closeFile(temporaryDirectory)
        closeFile(valuesDirectory)
    }
}

private func openDirectory(_ path: String) -> Int32 { open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) }
private func closeFile(_ file: Int32) { _ = close(file) }
