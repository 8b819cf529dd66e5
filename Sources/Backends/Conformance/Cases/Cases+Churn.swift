import KVProtocols

extension ConformanceSuite {
    /// A case that forces compaction by writing 64 MiB to the same few keys. Log-structured backends compact only above
    /// a size threshold, so a short test cannot detect data that compaction loses. A backend whose threshold is above
    /// 64 MiB should also be tested with an option that lowers the threshold.
    static let churnCases: [ConformanceCase] = [
        ConformanceCase("records that are replaced again and again are all there after the engine has tidied up") {
            store in
            let keys = try (0..<64).map { try Key("churn-\($0)") }.sorted {
                ($0.partition.rawValue, $0) < ($1.partition.rawValue, $1)
            }
            var latestRecords: [Key: Record] = [:]
            var bytes: UInt64 = 0
            for round in 0..<256 {
                let batch = keys.enumerated().map { number, key in
                    // Each key is deleted for some of the rounds. Compaction must not restore its old value.
                    let isDeleted = (number + round / 16) % 16 == 0
                    let value = [UInt8](repeating: UInt8((number + round) % 256), count: 4_000 + number)
                    let record = store.record(key, isDeleted ? nil : value)
                    latestRecords[key] = record
                    return StorageOperation.put(key.partition, key, record)
                }
                try store.backend.apply(batch)
                let previousBytes = bytes
                bytes = try store.backend.statistics().bytesOnDisk
                if bytes < previousBytes {
                    try expectRecords(latestRecords, store, "the store shrank in round \(round)")
                }
            }
            try expectRecords(latestRecords, store, "at the end")
            guard store.backend.capabilities.durable else { return }
            try store.reopen()
            try expectRecords(latestRecords, store, "after reopening")
        }
    ]

    private static func expectRecords(_ latestRecords: [Key: Record], _ store: ConformanceStore, _ stage: String) throws
    {
        for (key, record) in latestRecords { try store.expectEqual(store.read(key), record, "\(key), \(stage)") }
        try store.expectCount(UInt64(latestRecords.count), "keys, \(stage)")
    }
}
