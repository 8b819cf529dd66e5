import KVProtocols

/// Copies a backend that is in use (the source) into an empty one (the target), and verifies the result.
///
/// The steps of the copy alternate with the write batches that the source applies, and never overlap them. A batch's
/// changes to keys that are already copied are repeated in the target, so the target always equals the source up to the
/// last copied key. Verification must see the data as a restarted node would, so the caller reopens the target first.
/// Reopening can take a long time, during which the source continues to apply batches.
final class LiveCopy {
    /// The size limits of one step. The node cannot flush during a step.
    static let stepLimits = FlushJob.Limits(operations: 4_000, bytes: 4 << 20)

    /// The stages, in order. In `closed`, the target is being reopened. In `catchingUp`, the target receives the
    /// changes that it missed while it was closed.
    enum Stage { case copying, copied, closed, catchingUp, verifying, verified }

    private let source: any StorageBackend
    private let partitions: Int
    private let limits: FlushJob.Limits
    private(set) var stage = Stage.copying
    /// The index of the partition that is being copied or verified.
    private var partition = 0
    /// The last key of `partition` that the current stage has handled.
    private var lastKey: Key?
    private var missedChanges = MissedChanges()
    private var keysToRecopy: [(partition: PartitionID, key: Key)] = []
    /// The digests of the verified records; `nil` for a source without digests, such as the controller's.
    private var digests: CopyDigests?
    /// The backend that receives the copy. Must not be used in the stage `closed`.
    private(set) var target: any StorageBackend
    /// The progress, in records. Each record counts twice: when it is copied, and when it is verified.
    private(set) var handledRecords: UInt64 = 0

    init(from source: any StorageBackend, to target: any StorageBackend, partitions: Int, limits: FlushJob.Limits) {
        self.source = source
        self.target = target
        self.partitions = partitions
        self.limits = limits
    }

    /// Whether the source's batches must wait until the target is open again, because the list of missed changes is
    /// full.
    var mustPauseBatches: Bool { missedChanges.isFull }

    /// Applies `batch` to the target. Must be called after the source has applied it. Metadata is skipped, because
    /// `finish` copies it.
    func repeatInTarget(_ batch: [StorageOperation]) throws(StorageError) {
        guard stage != .closed else { return missedChanges.add(batch) }
        let copied = batch.filter { operation in
            switch operation {
            case .put(let partition, let key, _), .purge(let partition, let key):
                stage != .copying || hasHandled(key, of: partition)
            case .wipe: true
            case .metadata: false
            }
        }
        guard !copied.isEmpty else { return }
        try digests?.update(copied, in: target, isInDigests: hasHandled)
        try target.apply(copied)
    }

    /// Whether the copying, or later the verification, has already reached this key.
    private func hasHandled(_ key: Key, of id: PartitionID) -> Bool {
        Int(id.rawValue) < partition || Int(id.rawValue) == partition && lastKey.map { key <= $0 } == true
    }

    /// Copies or verifies the next records.
    func step() throws(StorageError) {
        switch stage {
        case .copying:
            var batch: [StorageOperation] = []
            try forEachPageOfStep { id, page throws(StorageError) in
                batch += page.map { .put(id, $0.key, $0.record) }
                return page.count
            }
            if !batch.isEmpty { try target.apply(batch) }
            if partition == partitions { stage = .copied }
        case .catchingUp:
            try catchUp()
            if keysToRecopy.isEmpty { try beginVerification() }
        case .verifying:
            try forEachPageOfStep(verify)
            if partition == partitions { stage = .verified }
        case .copied, .closed, .verified: break
        }
    }

    /// Gives up the target so that it can be reopened. Must be called in the stage `copied`. The caller closes the
    /// returned backend, and passes the reopened backend to `attach`.
    func detach() -> any StorageBackend {
        stage = .closed
        return target
    }

    func attach(_ reopened: any StorageBackend) throws(StorageError) {
        let (wipes, keys) = missedChanges.changesToRepeat
        if !wipes.isEmpty { try reopened.apply(wipes) }
        (target, stage, keysToRecopy, missedChanges) = (reopened, .catchingUp, keys, MissedChanges())
    }

    private func catchUp() throws(StorageError) {
        var (batch, bytes) = ([StorageOperation](), 0)
        while batch.count < limits.operations, bytes < limits.bytes, let (id, key) = keysToRecopy.popLast() {
            let record = try source.read(id, key)
            batch.append(record.map { .put(id, key, $0) } ?? .purge(id, key))
            bytes += key.bytes.count + (record?.value?.count ?? 0)
        }
        if !batch.isEmpty { try target.apply(batch) }
    }

    private func beginVerification() throws(StorageError) {
        digests = try StorageRecovery.checkpoint(of: source).map {
            CopyDigests(seed: $0.digestSeed, partitions: partitions)
        }
        (stage, partition, lastKey) = (.verifying, 0, nil)
    }

    private typealias Page = [(key: Key, record: Record)]

    /// Passes pages of the source to `handle`, which returns the number of records that it has processed. An empty page
    /// ends a partition.
    private func forEachPageOfStep(_ handle: (PartitionID, Page) throws(StorageError) -> Int) throws(StorageError) {
        var (records, bytes) = (0, 0)
        while partition < partitions, records < limits.operations, bytes < limits.bytes {
            let id = PartitionID(UInt16(partition))
            let page = try nextPage(of: source, id)
            let handled = page.prefix(try handle(id, page))
            records += handled.count
            bytes += handled.reduce(0) { $0 + $1.key.bytes.count + ($1.record.value?.count ?? 0) }
            lastKey = handled.last?.key
            if handled.isEmpty { partition += 1 }
        }
        handledRecords += UInt64(records)
    }

    private func nextPage(of backend: any StorageBackend, _ id: PartitionID) throws(StorageError) -> Page {
        var pages = RecordPages(backend, id, after: lastKey, limits: limits)
        return try pages.next() ?? []
    }

    /// Compares a page of the source with the target, and returns the number of records compared. The two backends may
    /// end their pages at different keys.
    private func verify(_ id: PartitionID, _ expected: Page) throws(StorageError) -> Int {
        let found: Page
        do throws(StorageError) {
            found = try nextPage(of: target, id)
        } catch  where error.code == .damaged {
            throw Self.mismatchError("partition \(id)")
        }
        guard expected.isEmpty == found.isEmpty, zip(expected, found).allSatisfy({ $0 == $1 }) else {
            throw Self.mismatchError("partition \(id)")
        }
        let count = min(expected.count, found.count)
        for (key, record) in found.prefix(count) { digests?.add(key, record.version, to: id) }
        return count
    }

    /// Compares a verified copy with the source's digests, and copies and verifies all metadata. Must be called between
    /// two flushes, so that none of the source's metadata is half written.
    /// - Parameter nodeMetadataNames: the names of the node's metadata entries, excluding the entries that the storage
    ///   layer owns.
    /// - Returns: `false` if the verification starts over, because the seed of the source's digests has changed since
    ///   the verification began. The node's first flush after a start can change that seed.
    func finish(nodeMetadataNames: [String]) throws(StorageError) -> Bool {
        guard try StorageRecovery.checkpoint(of: source)?.digestSeed == digests?.seed else {
            try beginVerification()
            return false
        }
        try digests?.requireMatch(withDigestsIn: source)
        try copyMetadata(nodeMetadataNames: nodeMetadataNames)
        return true
    }

    private func copyMetadata(nodeMetadataNames: [String]) throws(StorageError) {
        var batch: [StorageOperation] = []
        var bytes = 0
        for index in 0..<partitions {
            let id = PartitionID(UInt16(index))
            let values =
                try ConversionCopy.stateAndRegister(of: id, in: source)
                + readSourceMetadata(.partition(id), [StorageCheckpoint.digestName])
            batch += values
            bytes += values.reduce(0) { $0 + $1.metadataBytes }
            guard bytes >= limits.bytes || batch.count >= limits.operations else { continue }
            try writeAndVerifyMetadata(batch)
            (batch, bytes) = ([], 0)
        }
        try writeAndVerifyMetadata(
            batch + readSourceMetadata(.node, nodeMetadataNames + [StorageManifest.name, StorageCheckpoint.name]))
    }

    private func readSourceMetadata(_ scope: MetadataScope, _ names: [String]) throws(StorageError)
        -> [StorageOperation]
    {
        var values: [StorageOperation] = []
        for name in names {
            if let bytes = try source.metadata(scope, name) { values.append(.metadata(scope, name, bytes)) }
        }
        return values
    }

    private func writeAndVerifyMetadata(_ batch: [StorageOperation]) throws(StorageError) {
        guard !batch.isEmpty else { return }
        try target.apply(batch)
        for case .metadata(let scope, let name, let bytes) in batch {
            guard try target.metadata(scope, name) == bytes else { throw Self.mismatchError("the metadata '\(name)'") }
        }
    }

    private static func mismatchError(_ what: String) -> StorageError {
        StorageError(
            .io,
            "the copy of \(what) differs from the original; check the disk, and the backend with `kv backend verify`")
    }
}
