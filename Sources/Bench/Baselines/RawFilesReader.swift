import CFileSystem
import Glibc
import KVBackendBench
import KVProtocols

/// The reader of the file baseline, `RawFiles`. It opens a file for each record, as any backend with one file per key
/// must.
final class RawFilesReader: BenchReader {
    private let directory: String
    private let directoryDescriptor: Int32
    private let verifiesReads: Bool
    private let sortedKeys: [PartitionID: [Key]]
    private var buffer = [UInt8](repeating: 0, count: 1 << 16)

    init(_ directory: String, _ directoryDescriptor: Int32, verifiesReads: Bool, sortedKeys: [PartitionID: [Key]]) {
        self.directory = directory
        self.directoryDescriptor = directoryDescriptor
        self.verifiesReads = verifiesReads
        self.sortedKeys = sortedKeys
    }

    func readValueLength(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Int? {
        if verifiesReads { return try record(partition, key)?.value?.count }
        return try withOpenFile(key) { file, header throws(StorageError) in
            if buffer.count < header.valueLength { buffer = [UInt8](repeating: 0, count: header.valueLength) }
            return try fill(&buffer, header.valueLength, from: file)
        } ?? nil
    }

    func record(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try withOpenFile(key) { file, header throws(StorageError) in
            var count = 0
            let value = [UInt8](unsafeUninitializedCapacity: header.valueLength) { buffer, filled in
                count = readBytes(file, buffer.baseAddress, header.valueLength)
                filled = max(0, count)
            }
            try RawFiles.check(count, "read", directory)
            let record = header.record(value: value)
            guard count == header.valueLength, record.isIntact(for: key) else {
                throw StorageError(.damaged, "a baseline read a corrupt record", path: directory)
            }
            return record
        }
    }

    private func fill(_ buffer: inout [UInt8], _ count: Int, from file: Int32) throws(StorageError) -> Int {
        try RawFiles.check(buffer.withUnsafeMutableBytes { readBytes(file, $0.baseAddress, count) }, "read", directory)
    }

    private func withOpenFile<Result>(
        _ key: Key, _ body: (Int32, RecordHeader) throws(StorageError) -> Result
    ) throws(StorageError) -> Result? {
        let flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC | Int32(KV_O_NOATIME)
        let file = RawFiles.withFileName(key) { openat(directoryDescriptor, $0, flags) }
        if file < 0, errno == ENOENT { return nil }
        try RawFiles.check(file, "openat", directory)
        defer { close(file) }
        let header = withUnsafeTemporaryAllocation(byteCount: RecordHeader.length, alignment: 8) { header in
            let count = fgetxattr(file, RawFiles.headerAttributeName, header.baseAddress, header.count)
            return count == header.count ? RecordHeader(UnsafeRawBufferPointer(header)) : nil
        }
        guard let header else { throw Baselines.failure("fgetxattr", "no header", directory) }
        return try body(file, header)
    }

    func scanEntryCount(_ request: ScanRequest) throws(StorageError) -> Int {
        guard let keys = sortedKeys[request.partition] else { return 0 }
        var low = 0
        if let after = request.after {
            var high = keys.count
            while low < high {
                let middle = (low + high) / 2
                if keys[middle] <= after { low = middle + 1 } else { high = middle }
            }
        }
        var entries: [ScanPage.Entry] = []
        var count = 0
        for key in keys[low...].prefix(request.limit) {
            if verifiesReads {
                entries.append(ScanPage.Entry(key: key, record: try record(request.partition, key)))
            } else if try readValueLength(request.partition, key) != nil {
                count += 1
            }
        }
        return verifiesReads ? entries.count : count
    }
}

private func readBytes(_ file: Int32, _ buffer: UnsafeMutableRawPointer?, _ count: Int) -> Int {
    read(file, buffer, count)
}
