import KVProtocols

/// An in-memory model of the backend contract: the content that a backend must have after a sequence of operations.
struct ReferenceState: Equatable {
    var records: [Key: Record] = [:]
    /// The metadata by scope and name. Scopes without metadata are omitted.
    var metadata: [MetadataScope: [String: [UInt8]]] = [:]

    mutating func apply(_ operation: StorageOperation) {
        switch operation {
        case .put(_, let key, let record): records[key] = record
        case .purge(_, let key): records[key] = nil
        case .metadata(let scope, let name, let value):
            var valuesByName = metadata[scope] ?? [:]
            valuesByName[name] = value
            metadata[scope] = valuesByName.isEmpty ? nil : valuesByName
        case .wipe(let partition):
            records = records.filter { $0.key.partition != partition }
            metadata[.partition(partition)] = nil
        }
    }

    mutating func apply(_ batch: [StorageOperation]) {
        for operation in batch { apply(operation) }
    }

    /// Describes the first difference; `nil` if there is none.
    func difference(from expectedState: ReferenceState) -> String? {
        for key in Set(records.keys).union(expectedState.records.keys).sorted()
        where records[key] != expectedState.records[key] {
            let found = ReferenceState.describe(records[key])
            return
                "key \(OperationText.quoted(key)) has \(found) instead of \(ReferenceState.describe(expectedState.records[key]))"
        }
        for scope in [MetadataScope.node]
            + (0..<ConformanceSuite.partitions).map({ .partition(PartitionID(UInt16($0))) })
        {
            let (foundValues, expectedValues) = (metadata[scope] ?? [:], expectedState.metadata[scope] ?? [:])
            for name in Set(foundValues.keys).union(expectedValues.keys).sorted()
            where foundValues[name] != expectedValues[name] {
                let found = foundValues[name].map { "\($0.count) bytes" } ?? "nothing"
                let expected = expectedValues[name].map { "\($0.count) bytes" } ?? "nothing"
                return "metadata \(name) of \(OperationText.formatScope(scope)) has \(found) instead of \(expected)"
            }
        }
        return nil
    }

    /// Whether every record and metadata value matches at least one of `states`. Different values may match different
    /// states.
    func isMixture(of states: [ReferenceState]) -> Bool {
        let keys = states.reduce(into: Set(records.keys)) { $0.formUnion($1.records.keys) }
        let scopes = states.reduce(into: Set(metadata.keys)) { $0.formUnion($1.metadata.keys) }
        return keys.allSatisfy { key in states.contains { $0.records[key] == records[key] } }
            && scopes.allSatisfy { scope in
                Workload.metadataNames.allSatisfy { name in
                    states.contains { $0.metadata[scope]?[name] == metadata[scope]?[name] }
                }
            }
    }

    static func describe(_ record: Record?) -> String {
        guard let record else { return "no record" }
        guard let value = record.value else { return "tombstone \(record.version)" }
        return "version \(record.version) with \(value.count) bytes"
    }

    // MARK: Reading a backend

    /// Reads the backend's entire content. Reads each record in four ways, and compares the results: a scan with
    /// values, a scan without values, `read` and `version`.
    /// - Parameters:
    ///   - keys: keys to read individually, even if scans do not return them.
    ///   - metadataNames: the metadata names that may exist in any scope.
    /// - Throws: `ConformanceFailure` if two results differ, or the backend's error.
    init(reading backend: any StorageBackend, keys: [Key], metadataNames: [String]) throws {
        for number in 0..<ConformanceSuite.partitions {
            let partition = PartitionID(UInt16(number))
            for includesValues in [true, false] {
                var request = ScanRequest(partition: partition, limit: 9, values: includesValues)
                while true {
                    let page = try backend.scan(request)
                    for entry in page.entries { try addScanEntry(entry, includesValues: includesValues, partition) }
                    guard !page.isLast else { break }
                    guard let last = page.entries.last, request.after.map({ $0 < last.key }) ?? true else {
                        throw ConformanceFailure("a scan makes no progress")
                    }
                    request.after = last.key
                }
            }
            try readMetadata(backend, .partition(partition), metadataNames)
        }
        try readMetadata(backend, .node, metadataNames)
        for key in Set(keys).union(records.keys) {
            let record = try backend.read(key.partition, key)
            guard record == records[key] else {
                throw ConformanceFailure(
                    "\(OperationText.quoted(key)): a read returns \(ReferenceState.describe(record)), but a scan "
                        + "returns "
                        + ReferenceState.describe(records[key]))
            }
            let version = try backend.version(key.partition, key)
            guard version == record?.version else {
                throw ConformanceFailure("\(OperationText.quoted(key)): version differs from that of the record")
            }
        }
    }

    init() {}

    private mutating func addScanEntry(_ entry: ScanPage.Entry, includesValues: Bool, _ partition: PartitionID) throws {
        guard let record = entry.record else {
            throw StorageError(.damaged, "the scan reports \(OperationText.quoted(entry.key)) as corrupt")
        }
        if includesValues {
            guard record.isIntact(for: entry.key), entry.key.partition == partition else {
                throw ConformanceFailure("\(OperationText.quoted(entry.key)): a scan returned a wrong record")
            }
            records[entry.key] = record
        } else if records[entry.key]?.version != record.version {
            throw ConformanceFailure("\(OperationText.quoted(entry.key)): scans with and without values differ")
        }
    }

    private mutating func readMetadata(
        _ backend: any StorageBackend, _ scope: MetadataScope, _ names: [String]
    ) throws {
        for name in names {
            if let value = try backend.metadata(scope, name) { metadata[scope, default: [:]][name] = value }
        }
    }
}
