import KVProtocols

extension ConformanceSuite {
    /// Checks the limits of keys and values.
    static let limitCases: [ConformanceCase] = [
        ConformanceCase("a key of 480 bytes and a value of 1 MiB are stored") { store in
            let key = try Key(String(repeating: "k", count: Key.maximumLength))
            let value = (0..<1 << 20).map { UInt8(truncatingIfNeeded: $0 &* 31 >> 3) }
            let record = try store.put(key, value)
            try store.expectEqual(store.read(key), record, "read")
            try store.expectEqual(store.keys(key.partition), [key], "scan")
        },
        ConformanceCase("a value of the declared maximum length is stored") { store in
            let key = try Key(String(repeating: "k", count: Key.maximumLength))
            // The length is capped at 64 MiB, because no cluster accepts longer values.
            var value = [UInt8](repeating: 7, count: min(store.backend.capabilities.maximumValueLength, 64 << 20) - 1)
            value.append(1)
            let record = try store.put(key, value)
            if store.backend.capabilities.durable { try store.reopen() }
            try store.expect(store.read(key) == record, "the value of \(value.count) bytes differs when it is read")
        },
        ConformanceCase("many long values fit into one batch and are paged out again") { store in
            let keys = try (0..<24).map { try Key("{long}\($0 + 10)") }
            let records = keys.map { store.record($0, [UInt8](repeating: $0.bytes[6], count: 1 << 20)) }
            try store.backend.apply(zip(keys, records).map { .put($0.partition, $0, $1) })
            let found = try store.scan(ScanRequest(partition: keys[0].partition, limit: 1000))
            try store.expectEqual(found.map(\.key), keys, "keys")
            try store.expect(found.map(\.record) == records.map(Optional.some), "the values differ")
        },
        ConformanceCase("a batch outside the limits is refused as a whole") { store in
            let validKey = try Key("good")
            let overlongKey = Key(unchecked: [UInt8](repeating: 120, count: Key.maximumLength + 1))
            let empty = Key(unchecked: [])
            let partition = validKey.partition
            let unknownPartition = PartitionID(UInt16(ConformanceSuite.partitions))
            let name = String(repeating: "n", count: 65)
            let invalidOperations: [(String, StorageOperation)] = [
                ("a key of 481 bytes", .put(partition, overlongKey, store.record(overlongKey, [1]))),
                ("an empty key", .put(partition, empty, store.record(empty, [1]))),
                ("an unknown partition", .put(unknownPartition, validKey, store.record(validKey, [1]))),
                ("a wipe of an unknown partition", .wipe(unknownPartition)),
                ("metadata of an unknown partition", .metadata(.partition(unknownPartition), "x", [1])),
                ("a name of 65 bytes", .metadata(.node, name, [1])),
                ("an empty name", .metadata(.node, "", [1])),
                ("a name with a slash", .metadata(.node, "../x", [1])),
                ("metadata over 1 MiB", .metadata(.node, "x", [UInt8](repeating: 0, count: 1 << 20 + 1))),
            ]
            for (what, operation) in invalidOperations {
                try store.expect(.invalid, what) {
                    try store.backend.apply([.put(partition, validKey, store.record(validKey, [1])), operation])
                }
                try store.expectEqual(store.read(validKey), nil, "an operation before \(what)")
            }
        },
        ConformanceCase("keys that no store can hold are absent, not errors") { store in
            let long = Key(unchecked: [UInt8](repeating: 120, count: 2000))
            try store.expectEqual(store.backend.read(PartitionID(0), long), nil, "read of an overlong key")
            let unknownPartition = PartitionID(UInt16(ConformanceSuite.partitions))
            try store.expectEqual(store.backend.read(unknownPartition, Key("k")), nil, "read in an unknown partition")
            try store.expectEqual(store.keys(unknownPartition), [], "scan of an unknown partition")
            try store.expectEqual(
                store.backend.metadata(.partition(unknownPartition), "x"), nil, "metadata of an unknown partition")
        },
    ]
}
