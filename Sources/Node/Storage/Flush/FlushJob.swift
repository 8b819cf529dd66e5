import KVProtocols

/// Writes one generation of the overlay (one set of changes from the in-memory write buffer) to the backend.
///
/// The order is: wipes; then, for each partition, its transaction record, its puts and purges sorted by key, its state
/// and its digest; then the node's metadata; and last the checkpoint. If a crash leaves any part of this without the
/// new checkpoint, the journal still holds every entry after the old checkpoint, and replaying them in order produces
/// the same content.
struct FlushJob: Sendable {
    let generation: OverlayGeneration
    /// The digests of the changed partitions, by partition index, as of `checkpoint.position`.
    let digests: [Int: PartitionDigest]
    /// For each changed partition, the highest version that was ever stored in it.
    var highestVersions: [Int: Version] = [:]
    /// For each partition whose transaction record this generation replaces, the maximum number of parts that the old
    /// record has in the backend; see `BackendRegister`.
    var registerPartCounts: [Int: Int] = [:]
    let checkpoint: StorageCheckpoint
    /// The manifest, which is stored before anything else.
    var manifest: StorageManifest?
    let limits: Limits
    /// Whether deletes must be applied first, because the disk was full and they free space that other operations need.
    var deletesFirst = false
    /// The size at or above which a metadata value is assumed to be a part of a large transaction record. On a full
    /// disk, such a part counts as new data, like a put; see `onlyConsumesSpace`.
    var largeMetadataBytes = Reserves.defaultUnitBytes
    /// Whether `applyDeletes` has completed.
    private var hasAppliedDeletes = false

    init(
        generation: OverlayGeneration, digests: [Int: PartitionDigest], highestVersions: [Int: Version] = [:],
        checkpoint: StorageCheckpoint, limits: Limits
    ) {
        self.generation = generation
        self.digests = digests
        self.highestVersions = highestVersions
        self.checkpoint = checkpoint
        self.limits = limits
    }

    /// The size limits of one batch.
    struct Limits: Sendable {
        var operations = BackendRequestLimits.batchOperations
        var bytes = BackendRequestLimits.batchBytes

        func scaled(_ factor: Int) -> Limits { Limits(operations: operations * factor, bytes: bytes * factor) }
    }

    /// Applies the whole job. The call may be repeated after any error, because every operation specifies an end result
    /// that does not depend on the previous state.
    /// - Parameters:
    ///   - freeBallast: called when the disk is full, with the error and whether the batch adds data (see
    ///     `onlyConsumesSpace`). Returns whether it has freed preallocated space (the ballast), in which case the batch
    ///     is applied again.
    ///   - betweenBatches: called between batches with the number of operations in the previous batch. Returns the
    ///     limits of the next batch.
    /// - Throws: the errors of the backend's `apply`.
    func run(
        _ backend: any StorageBackend, freeBallast: ((StorageError, Bool) -> Bool)? = nil,
        betweenBatches: ((Int) -> Limits)? = nil
    ) throws(StorageError) {
        var batch = Batch(
            backend: backend, limits: limits, largeMetadataBytes: largeMetadataBytes, freeBallast: freeBallast,
            betweenBatches: betweenBatches)
        if !hasAppliedDeletes { try addManifest(to: &batch, backend) }
        let partitions = generation.changedPartitions.sorted()
        for partition in partitions where generation.partitions[partition].isWiped && !hasAppliedDeletes {
            try batch.add(.wipe(PartitionID(UInt16(partition))), bytes: 0)
        }
        for partition in partitions {
            try add(partition, to: &batch)
        }
        for (name, bytes) in generation.nodeMetadata.sorted(by: { $0.key < $1.key }) {
            try batch.add(.metadata(.node, name, bytes), bytes: bytes?.count ?? 0)
        }
        // The checkpoint asserts that all operations above are stored. If batches are not atomic, the checkpoint
        // therefore needs its own batch: after a crash, some file systems preserve the order in which two files were
        // created only within one directory, and some not even there.
        if !backend.capabilities.atomicBatches { try batch.apply() }
        try batch.add(.metadata(.node, StorageCheckpoint.name, checkpoint.bytes), bytes: 0)
        try batch.apply()
    }

    /// Applies the wipes, tombstones and purges, in batches that are split until they fit on the disk. Does nothing
    /// once it has succeeded. The digests of the affected partitions don't match their records until `run` has applied
    /// the rest.
    mutating func applyDeletes(
        _ backend: any StorageBackend, freeBallast: ((StorageError, Bool) -> Bool)? = nil
    ) throws(StorageError) {
        guard !hasAppliedDeletes else { return }
        var batch = Batch(
            backend: backend, limits: FlushJob.deleteBatchLimits, largeMetadataBytes: largeMetadataBytes,
            freeBallast: freeBallast,
            betweenBatches: nil)
        batch.isDivisible = true
        try addManifest(to: &batch, backend)
        for partition in generation.changedPartitions.sorted() {
            let id = PartitionID(UInt16(partition))
            let changes = generation.partitions[partition]
            if changes.isWiped { try batch.add(.wipe(id), bytes: 0) }
            let deletes = changes.sorted().filter(\.entry.isDelete)
            if deletes.isEmpty { continue }
            batch.addWithoutApplying(
                .metadata(.partition(id), StorageCheckpoint.digestName, DigestCodec.encode(nil)), bytes: 0)
            for item in deletes { try batch.add(FlushJob.operation(id, item.key, item.entry), bytes: 0) }
        }
        try batch.apply()
        hasAppliedDeletes = true
    }

    private func addManifest(to batch: inout Batch, _ backend: any StorageBackend) throws(StorageError) {
        guard let manifest else { return }
        batch.addWithoutApplying(.metadata(.node, StorageManifest.name, manifest.bytes), bytes: 0)
        if !backend.capabilities.atomicBatches { try batch.apply() }
    }

    private static let deleteBatchLimits = Limits(operations: 64, bytes: 64 << 10)

    private static func operation(_ id: PartitionID, _ key: OverlayKey, _ entry: OverlayEntry) -> StorageOperation {
        switch entry {
        case .record(let record): .put(id, key.key, record)
        case .purged: .purge(id, key.key)
        }
    }

    private func add(_ partition: Int, to batch: inout Batch) throws(StorageError) {
        let id = PartitionID(UInt16(partition))
        let changes = generation.partitions[partition]
        if let register = generation.registers[partition] {
            // The transaction record is split into parts, which may span batches. They come first, because between the
            // partition's records and their digest they could push the digest into a later batch.
            for part in BackendRegister.operations(id, register, previousPartCount: registerPartCounts[partition] ?? 1)
            {
                try batch.add(part, bytes: part.metadataBytes)
            }
        }
        var isFirst: Bool = true
        for item in changes.sorted() where !hasAppliedDeletes || !item.entry.isDelete {
            let length = item.key.key.bytes.count + item.entry.valueBytes
            if !exchange(&isFirst, with: false), batch.isFull(forAdding: length) {
                // The batch ends within the partition, so the stored digest will not match the stored records. Mark it
                // as invalid until the flush is complete.
                batch.addWithoutApplying(
                    .metadata(.partition(id), StorageCheckpoint.digestName, DigestCodec.encode(nil)), bytes: 0)
            }
            try batch.add(FlushJob.operation(id, item.key, item.entry), bytes: length)
        }
        if let state = generation.states[partition] {
            batch.addWithoutApplying(
                .metadata(.partition(id), StorageCheckpoint.stateName, PartitionStateCodec.encode(state)), bytes: 0)
        }
        if let digest = digests[partition] {
            batch.addWithoutApplying(
                .metadata(
                    .partition(id), StorageCheckpoint.digestName,
                    DigestCodec.encode(digest, highestVersion: highestVersions[partition])),
                bytes: 0)
        }
    }
}

extension StorageOperation {
    var metadataBytes: Int { if case .metadata(_, _, let bytes) = self { bytes?.count ?? 0 } else { 0 } }
}

/// Collects operations until there are enough for one `apply`.
private struct Batch {
    private let backend: any StorageBackend
    private var limits: FlushJob.Limits
    private let largeMetadataBytes: Int
    private let freeBallast: ((StorageError, Bool) -> Bool)?
    private let betweenBatches: ((Int) -> FlushJob.Limits)?
    /// Whether the batch may be split anywhere, because it is safe for a crash to separate any two of its operations.
    var isDivisible = false
    private var operations: [StorageOperation] = []
    private var bytes = 0

    init(
        backend: any StorageBackend, limits: FlushJob.Limits, largeMetadataBytes: Int,
        freeBallast: ((StorageError, Bool) -> Bool)?,
        betweenBatches: ((Int) -> FlushJob.Limits)?
    ) {
        self.backend = backend
        self.limits = limits
        self.largeMetadataBytes = largeMetadataBytes
        self.freeBallast = freeBallast
        self.betweenBatches = betweenBatches
    }

    func isFull(forAdding length: Int) -> Bool {
        operations.count >= limits.operations || (bytes > 0 && bytes + length > limits.bytes)
    }

    /// Adds an operation. If the batch is full, applies the collected operations first.
    mutating func add(_ operation: StorageOperation, bytes length: Int) throws(StorageError) {
        if isFull(forAdding: length) {
            let count = operations.count
            try apply()
            if let betweenBatches { limits = betweenBatches(count) }
        }
        addWithoutApplying(operation, bytes: length)
    }

    /// Adds an operation even if the batch is full, so that related operations stay together.
    mutating func addWithoutApplying(_ operation: StorageOperation, bytes length: Int) {
        operations.append(operation)
        bytes += length
    }

    mutating func apply() throws(StorageError) {
        guard !operations.isEmpty else { return }
        try apply(operations)
        operations.removeAll(keepingCapacity: true)
        bytes = 0
    }

    /// Applies the operations. If the disk is full, a divisible batch is split, because one delete may free the space
    /// that the next delete needs.
    private func apply(_ operations: [StorageOperation]) throws(StorageError) {
        do throws(StorageError) {
            return try backend.apply(operations)
        } catch {
            guard error.code == .full else { throw error }
            if isDivisible, operations.count > 1 {
                let half = operations.count / 2
                try apply(Array(operations[..<half]))
                return try apply(Array(operations[half...]))
            }
            guard freeBallast?(error, operations.contains { $0.onlyConsumesSpace(largeMetadataBytes) }) == true else {
                throw error
            }
        }
        try apply(operations)
    }
}

extension StorageOperation {
    /// Whether the operation consumes space without freeing any: a put of a value, or a part of a large transaction
    /// record. Deletes free space, and other metadata replaces existing data.
    fileprivate func onlyConsumesSpace(_ largeMetadataBytes: Int) -> Bool {
        if case .put(_, _, let record) = self { return !record.isTombstone }
        return metadataBytes >= largeMetadataBytes
    }
}
