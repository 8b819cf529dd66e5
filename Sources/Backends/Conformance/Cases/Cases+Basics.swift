import KVProtocols

extension ConformanceSuite {
    /// The basic cases. Each step checks one rule and relies only on earlier steps, so that the first failure
    /// identifies the mistake in the backend.
    static let basicCases: [ConformanceCase] = [
        ConformanceCase("a key is written, read, replaced and deleted", body: checkOneKey),
        ConformanceCase("a scan begins, continues and ends where it should", body: checkScans),
        ConformanceCase("concurrent reads get their own values", body: checkConcurrentReads),
        ConformanceCase("a write is there after reopening", needs: .durability) { store in
            let record = try store.put(Key("k"), [1])
            try store.withLikelyCause(.lostOnOpen) {
                try store.reopen()
                try store.expectEqual(store.read(Key("k")), record, "the record after reopening")
            }
        },
        ConformanceCase("a large batch and the largest scan of a node are complete", body: checkLargestScan),
        ConformanceCase("the largest batch of a node is complete", body: checkLargestBatch),
    ]

    private static func checkOneKey(_ store: ConformanceStore) throws {
        let (key, absent) = (try Key("{t}b"), try Key("{t}a"))
        func roundTrip(_ pairs: (Key, [UInt8])...) throws {
            let records: [Record] = try pairs.map { try store.put($0, $1) }
            for (record, (key, _)) in zip(records, pairs) {
                try store.expect(store.read(key) == record, "a read does not return the last write of its key")
            }
        }
        try store.withLikelyCause(.mishandledBytes) { try roundTrip((key, [1, 0, 2])) }
        try store.withLikelyCause(.mishandledAbsentKey) {
            try store.expectEqual(store.read(absent), nil, "an absent key")
        }
        try store.withLikelyCause(.noOverwrite) { try roundTrip((key, [3])) }
        try store.withLikelyCause(.mishandledDelete) {
            for key in [key, absent] { try store.backend.apply([.purge(key.partition, key)]) }
            try store.expectEqual(store.read(key), nil, "a deleted key")
        }
        let longPrefix: String = "{t}" + String(repeating: "k", count: Key.maximumLength - 4)
        try store.withLikelyCause(.inexactKeyComparison) {
            try roundTrip((Key("{t}x"), [1]), (Key("{t}X"), [2]), (Key("{t}x "), [3]))
            try roundTrip((Key(longPrefix + "1"), [4]), (Key(longPrefix + "2"), [5]))
        }
        try store.withLikelyCause(.truncatedValue) { try roundTrip((key, [UInt8](repeating: 7, count: 1 << 20))) }
    }

    private static func checkScans(_ store: ConformanceStore) throws {
        let first = try Key("{t}m")
        try store.put(first, [1])
        try store.withLikelyCause(.wrongScanStart) {
            try store.expectEqual(store.keys(first.partition, prefix: "{t}m"), [first], "a scan from the only key")
            let nextPage: ScanPage = try store.backend.scan(
                ScanRequest(partition: first.partition, after: first, limit: 1))
            try store.expectEqual(nextPage.entries.map(\.key), [], "a scan after the only key")
        }
        let keys: [Key] = try [first] + ["{t}é", "{t}aa", "{t}z", "{t}B"].map { try Key($0) }
        for key in keys.dropFirst() { try store.put(key, [1]) }
        try store.withLikelyCause(.wrongScanOrder) {
            try store.expectEqual(store.keys(first.partition), keys.sorted(), "the keys")
        }
        try store.withLikelyCause(.ignoredScanStop) {
            let page: ScanPage = try store.backend.scan(ScanRequest(partition: first.partition, limit: 1))
            try store.expectEqual(page.entries.map(\.key), [keys.sorted()[0]], "a page of one key")
        }
    }

    private static func checkConcurrentReads(_ store: ConformanceStore) throws {
        let backend: any StorageBackend = store.backend
        let readers: [@Sendable () throws -> Void] = try (0..<4).map { number in
            let key = try Key("reader\(number)")
            let record: Record = try store.put(key, [UInt8](repeating: UInt8(number), count: 2_000))
            return {
                for _ in 0..<300 where try backend.read(key.partition, key) != record {
                    throw ConformanceFailure("a read returned another thread's result")
                }
            }
        }
        try store.withLikelyCause(.sharedBuffer) { try Threads.run(readers) }
    }

    /// Writes one batch of records to a single partition, and returns their keys.
    private static func writeBatch(_ store: ConformanceStore, recordCount: Int, totalBytes: Int) throws -> [Key] {
        let keys: [Key] = try (0..<recordCount).map { try Key("{t}\(100_000 + $0)") }
        let partition: PartitionID = keys[0].partition
        let value = [UInt8](
            repeating: 1, count: min(totalBytes / recordCount, store.backend.capabilities.maximumValueLength))
        try store.withLikelyCause(.batchLimit) {
            try store.backend.apply(keys.map { .put(partition, $0, store.record($0, value)) })
            for index in stride(from: keys.count - 1, through: 0, by: -199) {
                try store.expect(store.read(keys[index]) != nil, "record \(index + 1) of a batch is missing")
            }
        }
        return keys
    }

    /// Writes the largest batch that a node sends, which it does when the backend lags far behind the writes. Unless
    /// `isLong` is set, a backend without atomic batches gets a small batch instead: such a backend has no reason to
    /// limit a batch's size, and could take minutes to write the largest one.
    private static func checkLargestBatch(_ store: ConformanceStore) throws {
        let sizeFactor: Int =
            store.backend.capabilities.atomicBatches || store.suite.isLong ? BackendRequestLimits.urgentBatchFactor : 1
        let recordCount: Int = sizeFactor == 1 ? 1_000 : BackendRequestLimits.batchOperations * sizeFactor
        _ = try writeBatch(
            store, recordCount: recordCount,
            totalBytes: BackendRequestLimits.batchBytes * (store.suite.isLong ? sizeFactor : 1))
    }

    private static func checkLargestScan(_ store: ConformanceStore) throws {
        let keys: [Key] = try writeBatch(
            store, recordCount: BackendRequestLimits.batchOperations, totalBytes: BackendRequestLimits.batchOperations)
        let partition: PartitionID = keys[0].partition
        try store.withLikelyCause(.scanLimit) {
            let found: [Key] = try store.keys(partition, limit: BackendRequestLimits.scanRecords, values: false)
            try store.expect(found == keys, "a scan returned \(found.count) of \(keys.count) keys")
            // For a `ByteStore`, a wipe finds all keys of the partition in a single scan, so this tests a long scan.
            try store.backend.apply([.wipe(partition)])
            try store.expect(store.keys(partition).isEmpty, "keys remain after their partition was dropped")
        }
    }
}
