package import KVProtocols
import Synchronization

/// A wrapper that lets a backend with a low `maximumValueLength` store every value that a cluster accepts. It splits a
/// longer value into several records (*parts*), and stores a short *stub* under the value's key. Stubs and part keys
/// contain the store's *secret*, a random identifier that distinguishes them from clients' data. See `PartLayout`.
///
/// Rejecting a long value is not an option for a replica, because other nodes may have acknowledged it, possibly before
/// this node joined or changed its backend. Without long values, the backend's content is the same as without this
/// wrapper.
package final class SplittingBackend: StorageBackend {
    /// The maximum length of a value, in bytes, which is the upper bound of the setting `limits.max_value_bytes`.
    package static let maximumValueLength = 64 << 20
    private static let secretMetadataName = "storage_parts"
    private static let maximumScanPageBytes = 16 << 20

    package let capabilities: BackendCapabilities

    private let backend: any StorageBackend
    private let partitions: Int
    private let maximumPartLength: Int
    private let beforeFirstSplit: @Sendable () throws(StorageError) -> UInt64
    /// The layout of the parts, which is set before the first part is written.
    private let layout = Mutex<PartLayout?>(nil)
    /// The index of the parts. Its lock is held for the duration of a batch.
    private let index = Mutex(PartIndex())
    private let partCount = Atomic(0)

    /// Wraps `backend` and indexes its stored parts. The caller closes `backend` if this throws.
    /// - Parameters:
    ///   - wasSplitBefore: whether `beforeFirstSplit` has been called for this store before.
    ///   - beforeFirstSplit: called before the first value is split. It returns a random number for the store's secret.
    package init(
        _ backend: any StorageBackend, partitions: Int, wasSplitBefore: Bool = false,
        beforeFirstSplit: @escaping @Sendable () throws(StorageError) -> UInt64
    ) throws(StorageError) {
        self.backend = backend
        self.partitions = partitions
        self.beforeFirstSplit = beforeFirstSplit
        var capabilities = backend.capabilities
        maximumPartLength = max(capabilities.maximumValueLength, PartLayout.stubLength)
        capabilities.maximumValueLength = Self.maximumValueLength
        self.capabilities = capabilities
        guard let secret = try backend.metadata(.node, Self.secretMetadataName) else {
            if wasSplitBefore { try requireNoParts() }
            return
        }
        guard secret.count == PartLayout.secretLength else {
            throw StorageError(.damaged, "the backend's metadata about long values is unreadable")
        }
        let storedLayout = PartLayout(secret: secret, partitions: partitions)
        layout.withLock { $0 = storedLayout }
        try index.withLock { index throws(StorageError) in
            for number in 0..<partitions { try indexParts(PartitionID(UInt16(number)), storedLayout, into: &index) }
            partCount.store(index.count, ordering: .relaxed)
        }
    }

    /// Throws if the store contains parts although its secret is lost. Without the secret, all parts would be mistaken
    /// for ordinary keys. Stubs from before release 0.5.0 would also be mistaken for values, because they lack the
    /// fixed signature that marks newer stubs.
    private func requireNoParts() throws(StorageError) {
        for number in 0..<partitions {
            var request = ScanRequest(
                partition: PartitionID(UInt16(number)), prefix: Array("~~".utf8),
                limit: BackendRequestLimits.scanRecords,
                values: false)
            while true {
                let page: ScanPage = try backend.scan(request)
                guard !page.entries.contains(where: { PartLayout.resemblesPart($0.key) }) else {
                    throw Self.lostSecretError
                }
                if page.isLast { break }
                request.after = try Self.resumeKey(of: page, after: request.after)
            }
        }
    }

    private static let lostSecretError = StorageError(
        .damaged,
        "the backend has lost its metadata about long values; restore the data directory, or "
            + StorageError.rebuildAdvice)

    private func indexParts(_ partition: PartitionID, _ layout: PartLayout, into index: inout PartIndex)
        throws(StorageError)
    {
        var request = ScanRequest(
            partition: partition, prefix: layout.prefix, limit: BackendRequestLimits.scanRecords, values: false)
        do throws(StorageError) {
            while true {
                let page = try backend.scan(request)
                for key in page.entries.map(\.key) {
                    if let ownerHash = layout.ownerHash(ofPart: key) { index.insert(key, partition, ownerHash) }
                }
                guard !page.isLast else { return }
                request.after = try Self.resumeKey(of: page, after: request.after)
            }
        } catch  where error.code == .damaged {
            // The background scrub reports the corruption. Until the replica is rebuilt, unindexed parts only waste
            // space.
        }
    }

    private static func resumeKey(of page: ScanPage, after: Key?) throws(StorageError) -> Key {
        guard let last = page.entries.last?.key, after.map({ $0 < last }) ?? true else {
            throw StorageError(.damaged, "the backend returned keys out of order")
        }
        return last
    }

    // MARK: Reading

    package func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try reassemble(try backend.read(partition, key), partition, key)
    }

    private func reassemble(_ stored: Record?, _ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        guard stored?.value?.count == PartLayout.stubLength else { return stored }
        guard let layout = layout.withLock({ $0 }) else { return try requireNotStub(stored) }
        // A concurrent batch may be replacing the parts, so retry. The last attempt holds the lock that batches need,
        // so a failure of that attempt means corruption.
        if let record = try joinParts(stored, partition, key, layout) { return record }
        if let record = try joinParts(backend.read(partition, key), partition, key, layout) { return record }
        return try index.withLock { _ throws(StorageError) in
            if let record = try joinParts(backend.read(partition, key), partition, key, layout) { return record }
            throw StorageError(
                .damaged,
                "a long value of partition \(partition) is incomplete; it must be repaired from another replica")
        }
    }

    /// Returns `stored`. The caller has already ruled out a stub with this store's secret.
    /// - Throws: `.damaged` if the value nevertheless has a stub's signature, which means that its secret was lost.
    private func requireNotStub(_ stored: Record?) throws(StorageError) -> Record? {
        guard !PartLayout.hasSignature(stored?.value) else { throw Self.lostSecretError }
        return stored
    }

    /// Returns the record reassembled from its parts, or `stored` unchanged if it is not a stub. The outer `nil` means
    /// that a part is missing or corrupt.
    private func joinParts(
        _ stored: Record?, _ partition: PartitionID, _ key: Key, _ layout: PartLayout
    ) throws(StorageError) -> Record?? {
        guard var record = stored, let stub = layout.stub(in: record) else { return .some(try requireNotStub(stored)) }
        let partKey = layout.partKeys(of: key, in: partition, record.version, stub)
        var value: [UInt8] = []
        for index in 0..<Int(stub.partCount) {
            guard let part = try backend.read(partition, partKey(index))?.value else { return nil }
            if index == 0 { value.reserveCapacity(min(part.count * Int(stub.partCount), Self.maximumValueLength)) }
            value += part
        }
        (record.value, record.checksum) = (value, stub.checksum)
        return record.isIntact(for: key) ? .some(record) : nil
    }

    /// Scans without exposing parts. If no values are requested, the entry of a long value has the checksum of its
    /// stub.
    package func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        var request = request
        while true {
            let stored = try backend.scan(request)
            let layout: PartLayout? = layout.withLock { $0 }
            guard layout != nil || stored.entries.contains(where: { PartLayout.hasSignature($0.record?.value) }) else {
                return stored
            }
            let page = try hidingParts(stored, request, layout)
            guard page.entries.isEmpty, !page.isLast, let layout else { return page }
            let last = try Self.resumeKey(of: stored, after: request.after)
            request.after = last.hasPrefix(layout.prefix) ? max(last, layout.partKeysUpperBound) : last
        }
    }

    private func hidingParts(_ stored: ScanPage, _ request: ScanRequest, _ layout: PartLayout?) throws(StorageError)
        -> ScanPage
    {
        var (entries, bytes) = ([ScanPage.Entry](), 0)
        for var entry in stored.entries where !(layout.map { entry.key.hasPrefix($0.prefix) } ?? false) {
            guard bytes < Self.maximumScanPageBytes else { return ScanPage(entries: entries, isLast: false) }
            if layout?.stub(in: entry.record) != nil || PartLayout.hasSignature(entry.record?.value) {
                do throws(StorageError) {
                    guard let record = try reassemble(entry.record, request.partition, entry.key) else { continue }
                    entry.record = record
                    bytes += record.value?.count ?? 0
                } catch  where error.code == .damaged {
                    entry.record = nil
                }
            }
            entries.append(entry)
        }
        return ScanPage(entries: entries, isLast: stored.isLast)
    }

    // MARK: Writing

    /// Applies the batch, splitting long values. A crash can leave parts without a stub. Such parts are deleted when
    /// the node replays the batch from its journal.
    package func apply(_ batch: [StorageOperation]) throws(StorageError) {
        try StorageOperation.validate(batch, partitions: partitions, maximumValueLength: Self.maximumValueLength)
        try index.withLock { index throws(StorageError) in
            guard !index.isEmpty || batch.contains(where: needsSplit) else { return try backend.apply(batch) }
            let layout = try existingOrNewLayout()
            var operations: [StorageOperation] = []
            // Parts are indexed before they are written, and stay indexed until they are certainly deleted, because a
            // batch can fail partway through.
            for operation in batch { operations += split(operation, layout, &index) }
            try backend.apply(operations)
            for operation in operations {
                switch operation {
                case .put(let partition, let key, _):
                    if let ownerHash = layout.ownerHash(ofPart: key) { index.insert(key, partition, ownerHash) }
                case .purge(let partition, let key):
                    if let ownerHash = layout.ownerHash(ofPart: key) { index.remove(key, partition, ownerHash) }
                case .wipe(let partition): index.wipe(partition)
                case .metadata: break
                }
            }
            partCount.store(index.count, ordering: .relaxed)
        }
    }

    private func needsSplit(_ operation: StorageOperation) -> Bool {
        guard case .put(_, _, let record) = operation else { return false }
        return record.value?.count ?? 0 > maximumPartLength || PartLayout.hasSignature(record.value)
    }

    private func existingOrNewLayout() throws(StorageError) -> PartLayout {
        if let existing = layout.withLock({ $0 }) { return existing }
        let secret: [UInt8] = PartLayout.newSecret(try beforeFirstSplit())
        try backend.apply([.metadata(.node, Self.secretMetadataName, secret)])
        let new = PartLayout(secret: secret, partitions: partitions)
        layout.withLock { $0 = new }
        return new
    }

    /// The operations that replace `operation`, in order: write the new parts, write or purge the key's own record, and
    /// delete the key's obsolete parts.
    private func split(_ operation: StorageOperation, _ layout: PartLayout, _ index: inout PartIndex)
        -> [StorageOperation]
    {
        let (partition, key): (PartitionID, Key)
        switch operation {
        case .put(let id, let operationKey, _), .purge(let id, let operationKey): (partition, key) = (id, operationKey)
        case .metadata, .wipe: return [operation]
        }
        let ownerHash = layout.ownerHash(key)
        var obsolete = index.keys(partition, ownerHash)
        var operations = [operation]
        if case .put(_, _, let record) = operation, let value = record.value, needsSplit(operation) {
            let parts = stride(from: 0, to: value.count, by: maximumPartLength).map {
                value[$0...].prefix(maximumPartLength)
            }
            let stub = PartLayout.Stub(checksum: record.checksum, partCount: UInt32(parts.count))
            let partKey = layout.partKeys(of: key, in: partition, record.version, stub)
            operations = parts.enumerated().map { number, part in
                let keyOfPart = partKey(number)
                obsolete.remove(keyOfPart)
                index.insert(keyOfPart, partition, ownerHash)
                return .put(partition, keyOfPart, Record(key: keyOfPart, version: record.version, value: Array(part)))
            }
            let stubRecord = Record(
                key: key, version: record.version, value: layout.encodedBytes(of: stub), expiresAt: record.expiresAt)
            operations.append(.put(partition, key, stubRecord))
        }
        return operations + obsolete.sorted().map { .purge(partition, $0) }
    }

    // MARK: Statistics and forwarded calls

    package func statistics() throws(StorageError) -> BackendStatistics {
        var statistics = try backend.statistics()
        statistics.keys -= min(statistics.keys, UInt64(partCount.load(ordering: .relaxed)))
        // After a failed batch, the number of parts is not known exactly.
        statistics.isKeyCountExact = false
        return statistics
    }

    package func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        try backend.version(partition, key)
    }

    package func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try backend.metadata(scope, name)
    }

    package func close() throws(StorageError) { try backend.close() }

    package func destroy() throws(StorageError) { try backend.destroy() }
}
