import KVProtocols
import KVMeasure

/// The store of one contender (backend or baseline) during a benchmark round, together with the content that the store
/// should have.
final class BenchStore {
    let contender: BenchContender
    private let parentDirectory: String
    private let maximumValueBytes: Int
    private var directory: BenchDirectory
    private var hasDirectory = true
    private var isOpen = true
    /// The open backend or baseline that receives the calls.
    private(set) var target: any BenchTarget
    var workload: BenchWorkload

    init(_ contender: BenchContender, in parentDirectory: String, keys: BenchKeys, maximumValueBytes: Int)
        throws(StorageError)
    {
        self.contender = contender
        self.parentDirectory = parentDirectory
        self.maximumValueBytes = maximumValueBytes
        let directory = try BenchDirectory(in: parentDirectory, name: contender.name)
        do throws(StorageError) {
            target = try contender.open(directory.path)
        } catch {
            // Ignore a failure of the cleanup, so that the original error is reported.
            do throws(StorageError) { try directory.remove() } catch {}
            throw error
        }
        self.directory = directory
        workload = BenchWorkload(keys: keys, values: .random(sizes: [maximumValueBytes]))
    }

    /// Opens a store in an existing directory. To keep the directory afterwards, call `close` instead of `discard`.
    init(_ contender: BenchContender, at path: String, workload: BenchWorkload) throws(StorageError) {
        self.contender = contender
        self.workload = workload
        parentDirectory = path + "/.."
        maximumValueBytes = workload.values.maximumLength
        directory = BenchDirectory(existing: path)
        target = try contender.open(path)
    }

    func close() throws(StorageError) {
        isOpen = false
        try target.close()
    }

    /// Replaces the store with an empty one.
    func replaceWithEmptyStore() throws(StorageError) {
        try discard()
        directory = try BenchDirectory(in: parentDirectory, name: contender.name)
        hasDirectory = true
        target = try contender.open(directory.path)
        isOpen = true
        workload = BenchWorkload(keys: workload.keys, values: workload.values)
    }

    /// Stores every missing key, in large batches that are not timed.
    func fill() throws(StorageError) {
        var missing = workload.missingIndexes[...]
        while !missing.isEmpty {
            let batch = missing.prefix(max(1, min(1000, (16 << 20) / max(maximumValueBytes, 1))))
            missing = missing.dropFirst(batch.count)
            try target.apply(workload.puts(batch))
        }
    }

    /// Closes an open store and removes its directory, even if closing fails.
    func discard() throws(StorageError) {
        var failure: StorageError?
        if isOpen {
            // A target is closed only once, even after an error, because a baseline would free its handles twice.
            isOpen = false
            do throws(StorageError) { try target.close() } catch { failure = error }
        }
        if hasDirectory {
            hasDirectory = false
            do throws(StorageError) { try directory.remove() } catch { failure = failure ?? error }
        }
        if let failure { throw failure }
    }

    /// Measures one cell of the benchmark's results (one operation mix, value size and number of writers), and then
    /// verifies the store's content.
    /// - Parameter writerCountIndex: the index of the cell's number of writers among all measured numbers of writers,
    ///   in ascending order. If the cell measures deletes, the index selects the share of the keys to delete.
    func measure(_ cell: BenchCell, _ plan: BenchPlan, writerCountIndex: Int) throws(StorageError) -> BenchResult {
        if cell.mix == .load {
            try replaceWithEmptyStore()
        } else if cell.mix != .delete || writerCountIndex == 0 {
            try fill()
        }
        if cell.mix == .scan { try target.prepareScans() }
        let writtenBefore = HostInfo.bytesWritten(ifCountedFor: parentDirectory)
        let memoryBefore = HostInfo.residentMemory()
        workload.random = BenchRandom(seed: UInt64(cell.writers))
        var result = try run(cell, plan, writerCountIndex: writerCountIndex)
        if cell.mix.hasWrites {
            if let writtenBefore, let now = HostInfo.bytesWritten(ifCountedFor: parentDirectory) {
                result.diskBytesWritten = now - writtenBefore
            }
            result.bytesOnDisk = try directory.allocatedBytes()
            result.storedKeys = workload.keyCount - workload.missingIndexes.count
        }
        if let memoryBefore, let now = HostInfo.residentMemory() {
            result.privateMemoryGrowth = now.anonymous - memoryBefore.anonymous
            result.mappedMemoryGrowth = now.mapped - memoryBefore.mapped
        }
        try verify(after: "\(cell.mix.rawValue) with \(cell.writers) writers and values of \(cell.valueBytes) bytes")
        return result
    }

    /// Compares an evenly spaced sample of keys with their expected records.
    func verify(after work: String) throws(StorageError) {
        let reader = try target.makeReader()
        for index in stride(from: 0, to: workload.keyCount, by: max(1, workload.keyCount / 50)) {
            let found = try reader.record(workload.keys.partitions[index], workload.keys.keys[index])
            guard found == workload.expectedRecord(index) else {
                throw StorageError(
                    .damaged,
                    "\(contender.name) returned wrong data for key \(workload.keys.keys[index]) after \(work)",
                    path: directory.path)
            }
        }
    }
}
