import KVProtocols

/// Copies the data of a stopped node from one open backend to another, and verifies the copy.
struct ConversionCopy {
    private let source: any StorageBackend
    private let target: any StorageBackend
    private let partitions: Int
    private let digestSeed: UInt64
    private let limits: FlushJob.Limits
    /// The name of the metadata entry in the new backend that holds the progress of the copy.
    private let progressMetadataName: String
    private let report: (StorageConversion.Progress) -> Void
    private let totalRecords: UInt64
    private(set) var summary = StorageConversion.Summary(records: 0, bytes: 0, wasResumed: false)

    /// For each partition, the digest of the records read from the old backend while copying; `nil` for partitions that
    /// were copied by an earlier, interrupted run.
    private var digests: [PartitionDigest?]
    /// The metadata written to the new backend, which is read back for verification.
    private var writtenMetadata: [StorageOperation] = []

    init(
        from source: any StorageBackend, to target: any StorageBackend, partitions: Int, digestSeed: UInt64,
        limits: FlushJob.Limits, progressMetadataName: String, report: @escaping (StorageConversion.Progress) -> Void
    ) throws(StorageError) {
        self.source = source
        self.target = target
        self.partitions = partitions
        self.digestSeed = digestSeed
        self.limits = limits
        self.progressMetadataName = progressMetadataName
        self.report = report
        totalRecords = try source.statistics().keys
        digests = [PartitionDigest?](repeating: nil, count: partitions)
    }

    /// Copies every record that has not been copied yet, and saves the progress with each batch. The saved progress is
    /// never ahead of the copied records, even after a crash: if the new backend's batches are not atomic, the progress
    /// is saved in a separate, later batch.
    mutating func copyRecords() throws(StorageError) {
        var (partition, after) = try savedProgress()
        summary.wasResumed = partition > 0 || after != nil
        while partition < partitions {
            let startsAtFirstKey = after == nil
            var digest = PartitionDigest()
            var pages = RecordPages(source, PartitionID(UInt16(partition)), after: after, limits: limits)
            while let page = try pages.next() {
                var batch: [StorageOperation] = []
                for (key, record) in page {
                    digest.update(key, from: nil, to: record.version, seed: digestSeed)
                    summary.records += 1
                    summary.bytes += UInt64(key.bytes.count + (record.value?.count ?? 0))
                    batch.append(.put(PartitionID(UInt16(partition)), key, record))
                }
                try apply(batch, reaching: (partition, page.last?.key))
                report(StorageConversion.Progress(stage: .copying, records: summary.records, total: totalRecords))
            }
            digests[partition] = startsAtFirstKey ? digest : nil
            partition += 1
            after = nil
        }
        try apply([], reaching: (partitions, nil))
    }

    /// Copies the metadata of the node and of the storage layer. The checkpoint is written last.
    mutating func copyMetadata(_ nodeMetadataNames: [String], checkpoint: StorageCheckpoint) throws(StorageError) {
        for partition in 0..<partitions {
            let scope = MetadataScope.partition(PartitionID(UInt16(partition)))
            writtenMetadata += try Self.stateAndRegister(of: PartitionID(UInt16(partition)), in: source)
            if let bytes = try digestBytes(of: partition, scope) {
                writtenMetadata.append(.metadata(scope, StorageCheckpoint.digestName, bytes))
            }
        }
        for name in nodeMetadataNames + [StorageManifest.name] {
            if let bytes = try source.metadata(.node, name) { writtenMetadata.append(.metadata(.node, name, bytes)) }
        }
        if !writtenMetadata.isEmpty { try target.apply(writtenMetadata) }
        let checkpointWrite = StorageOperation.metadata(.node, StorageCheckpoint.name, checkpoint.bytes)
        try target.apply([checkpointWrite])
        writtenMetadata.append(checkpointWrite)
    }

    /// Returns the operations that store a partition's state and transaction record: all of its metadata except the
    /// digest.
    static func stateAndRegister(
        of partition: PartitionID, in backend: any StorageBackend
    ) throws(StorageError) -> [StorageOperation] {
        let (scope, name) = (MetadataScope.partition(partition), StorageCheckpoint.stateName)
        let state: [StorageOperation] = try backend.metadata(scope, name).map { [.metadata(scope, name, $0)] } ?? []
        return try state + BackendRegister.readParts(backend, partition).map { .metadata(scope, $0.name, $0.bytes) }
    }

    /// Returns the encoded digest to store in the new backend: the old backend's stored digest, or the digest of the
    /// records if the stored digest is unreadable. Returns `nil` if the old backend has no stored digest.
    ///
    /// A stored digest that differs from the records is copied unchanged, because the node needs that mismatch to
    /// detect the corruption and quarantine the replica.
    private mutating func digestBytes(of partition: Int, _ scope: MetadataScope) throws(StorageError) -> [UInt8]? {
        let recordsDigest = try sourceDigest(of: partition)
        let bytes = try source.metadata(scope, StorageCheckpoint.digestName)
        let stored: PartitionDigest? =
            if let bytes { bytes.withUnsafeBytes { DigestCodec.decode($0) } ?? nil } else { PartitionDigest() }
        if stored == recordsDigest { return bytes }
        summary.inconsistentPartitions += 1
        return stored == nil ? DigestCodec.encode(recordsDigest) : bytes
    }

    /// Returns the digest of the partition's records in the old backend.
    private mutating func sourceDigest(of partition: Int) throws(StorageError) -> PartitionDigest {
        if let digest = digests[partition] { return digest }
        let digest = try digest(of: source, partition) { _ in }
        digests[partition] = digest
        return digest
    }

    /// Reads back all data in the new backend. Verifies each record, compares each partition's keys and versions with
    /// the old backend's, and compares the metadata with `writtenMetadata`.
    mutating func verifyCopy() throws(StorageError) {
        var compared: UInt64 = 0
        for partition in 0..<partitions {
            let found = try digest(of: target, partition) { count in
                compared += UInt64(count)
                report(StorageConversion.Progress(stage: .comparing, records: compared, total: totalRecords))
            }
            guard try found == sourceDigest(of: partition) else {
                throw ConversionCopy.mismatchError("for partition \(partition)")
            }
        }
        for case .metadata(let scope, let name, let bytes) in writtenMetadata {
            guard try target.metadata(scope, name) == bytes else {
                throw ConversionCopy.mismatchError("as metadata '\(name)'")
            }
        }
        summary.records = max(summary.records, compared)
        try target.apply([.metadata(.node, progressMetadataName, nil)])
    }

    private static func mismatchError(_ what: String) -> StorageError {
        StorageError(
            .damaged,
            """
            verification failed: the data written \(what) differs when read back. The source is intact; delete \
            the target directory and check its disk
            """)
    }

    /// Computes the digest of a partition's records. `onPage` receives the number of records in each page.
    private func digest(
        of backend: any StorageBackend, _ partition: Int, _ onPage: (Int) -> Void
    ) throws(StorageError) -> PartitionDigest {
        var digest = PartitionDigest()
        var pages = RecordPages(backend, PartitionID(UInt16(partition)), after: nil, limits: limits)
        while let page = try pages.next() {
            for (key, record) in page { digest.update(key, from: nil, to: record.version, seed: digestSeed) }
            onPage(page.count)
        }
        return digest
    }

    /// Applies `batch` to the new backend, and saves `position` as the progress: the partition's number, and the last
    /// key that has been copied in it.
    private func apply(_ batch: [StorageOperation], reaching position: (Int, Key?)) throws(StorageError) {
        var writer = ByteWriter()
        writer.writeInteger(UInt32(position.0))
        let progressWrite = StorageOperation.metadata(
            .node, progressMetadataName, writer.bytes + (position.1?.bytes ?? []))
        if target.capabilities.atomicBatches { return try target.apply(batch + [progressWrite]) }
        if !batch.isEmpty { try target.apply(batch) }
        try target.apply([progressWrite])
    }

    private func savedProgress() throws(StorageError) -> (partition: Int, after: Key?) {
        guard let bytes = try target.metadata(.node, progressMetadataName) else { return (0, nil) }
        guard bytes.count >= 4 else {
            throw StorageError(.damaged, "the conversion's progress record is unreadable")
        }
        let partition = bytes.withUnsafeBytes { UInt32(littleEndian: $0.loadUnaligned(as: UInt32.self)) }
        return (Int(partition), bytes.count > 4 ? Key(unchecked: Array(bytes[4...])) : nil)
    }
}

/// Iterates over a partition's records in key order, in pages that fit into one batch.
struct RecordPages {
    private let backend: any StorageBackend
    private let limits: FlushJob.Limits
    private var request: ScanRequest
    private var isFinished = false

    init(_ backend: any StorageBackend, _ partition: PartitionID, after: Key?, limits: FlushJob.Limits) {
        self.backend = backend
        self.limits = limits
        request = ScanRequest(partition: partition, after: after, limit: min(1_000, limits.operations), values: false)
    }

    /// Returns the next page, including values, or `nil` at the end. Values are read one by one, which bounds the size
    /// of a page.
    mutating func next() throws(StorageError) -> [(key: Key, record: Record)]? {
        guard !isFinished else { return nil }
        let page = try backend.scan(request)
        var records: [(key: Key, record: Record)] = []
        var bytes = 0
        for entry in page.entries {
            guard bytes < limits.bytes else { break }
            guard entry.record != nil, let record = try backend.read(request.partition, entry.key) else {
                throw RecordPages.corruptionError(request.partition)
            }
            bytes += entry.key.bytes.count + (record.value?.count ?? 0)
            records.append((entry.key, record))
        }
        isFinished = page.isLast && records.count == page.entries.count
        request.after = records.last?.key ?? request.after
        if records.isEmpty, !isFinished { throw RecordPages.corruptionError(request.partition) }
        return records.isEmpty ? nil : records
    }

    private static func corruptionError(_ partition: PartitionID) -> StorageError {
        StorageError(
            .damaged,
            """
            a record of partition \(partition) fails verification; let the node run until `kv events` \
            reports the repair from the other replicas, then try again
            """)
    }
}
