public import KVProtocols
import KVSystem
import Synchronization

/// Wraps a backend, and uses every freedom that the contract grants, as far as the conformance suite allows. The table
/// in docs/reference/backends.md lists them. A node must run on it as on any other backend.
public final class LaxBackend: StorageBackend {
    public struct Quirks: Sendable {
        /// The startup check needs atomic batches and ordered scans, so some stores must claim them.
        public var claimsGuarantees = false
        public var maximumValueLength = 1 << 20
        /// An exported backend gets metadata in partitions that its keys do not hash to.
        public var derivesPartitions = true
        /// Whether a corrupt record fails the scans across it.
        public var hasBlocks = false

        public init() {}

        public var capabilities: BackendCapabilities {
            var capabilities = BackendCapabilities(
                atomicBatches: claimsGuarantees, durable: true, orderedScan: claimsGuarantees,
                maximumValueLength: maximumValueLength)
            capabilities.blockChecksums = true
            return capabilities
        }
    }

    public var capabilities: BackendCapabilities { habits.capabilities }

    private let backend: any StorageBackend
    private let partitions: Int
    private let habits: Quirks
    private let directory: String?
    private let measurements = Atomic(0)
    /// Some records that the running batch replaces, and whether the next read returns one of them.
    private let replaced = Mutex<(records: [Key: Record], isDue: Bool)>(([:], false))

    public init(_ backend: any StorageBackend, partitions: Int, habits: Quirks, directory: String? = nil) {
        self.backend = backend
        self.partitions = partitions
        self.habits = habits
        self.directory = directory
    }

    /// Creates a store only in an empty directory, and adds a file with a new name each time it opens one.
    public static func factory(_ type: String, over base: BackendFactory, habits: Quirks) -> BackendFactory {
        BackendFactory(type: type, summary: "takes every freedom of the contract") { context throws(StorageError) in
            let disk = SystemDisk()
            let names = try disk.entryNames(in: context.path).filter { !$0.hasPrefix(".") }
            guard names.isEmpty || names.contains(where: { $0.hasPrefix("lax-") }) else {
                throw StorageError(.foreign, "the directory is not empty", path: context.path)
            }
            try disk.create("\(context.path)/lax-\(names.count { $0.hasPrefix("lax-") })", length: 0).close()
            try disk.syncDirectory(context.path)
            return LaxBackend(
                try base.open(context), partitions: context.partitions, habits: habits, directory: context.path)
        }
    }

    public func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        let old = replaced.withLock { state in
            state.isDue.toggle()
            return state.isDue ? state.records[key] : nil
        }
        if let old, key.partition(of: partitions) == partition { return old }
        return try backend.read(partition, key)
    }

    /// The first page has as few entries as the suite accepts, and later ones have one.
    public func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        var short = request
        short.limit = min(request.limit, request.after == nil ? 8 : 1)
        var page = try backend.scan(short)
        if habits.hasBlocks, page.entries.contains(where: { $0.record == nil }) {
            throw StorageError(.damaged, "a block is corrupt")
        }
        if request.after != nil, !page.entries.isEmpty { page.isLast = false }
        return page
    }

    /// Readers, crashes and errors see a batch in up to three steps, and readers also see old records again.
    public func apply(_ batch: [StorageOperation]) throws(StorageError) {
        try StorageOperation.validate(batch, partitions: partitions, maximumValueLength: habits.maximumValueLength)
        for case .put(let partition, let key, _) in batch
        where habits.derivesPartitions && key.partition(of: partitions) != partition {
            throw StorageError(.invalid, "the key \(key) does not belong to partition \(partition)")
        }
        guard !habits.claimsGuarantees, batch.count > 2 else { return try backend.apply(batch) }
        for case .put(let partition, let key, _) in batch.prefix(8) where key.partition(of: partitions) == partition {
            // An unreadable record has no old state to show.
            if let old = try? backend.read(partition, key) { replaced.withLock { $0.records[key] = old } }
        }
        defer { replaced.withLock { $0.records = [:] } }
        let (middle, last) = (batch.count / 2, batch.count - 1)
        for step in [batch[..<middle], batch[middle..<last], batch[last...]] { try backend.apply(Array(step)) }
    }

    public func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try backend.metadata(scope, name)
    }

    /// The count alternates between the bounds of the suite's tolerance.
    public func statistics() throws(StorageError) -> BackendStatistics {
        let real = try backend.statistics()
        let error = real.keys / 2 + 100
        let isHigh = measurements.add(1, ordering: .relaxed).oldValue % 2 == 0
        // A simulated disk has no size, and would allocate the journal's reserve in memory.
        let free: UInt64 = real.bytesFree == 0 ? 0 : isHigh ? .max : 1
        return BackendStatistics(
            keys: isHigh ? real.keys + error : real.keys - min(error, real.keys),
            bytesOnDisk: isHigh ? 2 * real.bytesOnDisk : 1, bytesFree: free,
            details: [("bytes", 1), ("twice", 1), ("twice", 2)], bytesReusable: isHigh ? .max : 0)
    }

    public func close() throws(StorageError) { try backend.close() }

    public func destroy() throws(StorageError) {
        try backend.destroy()
        guard let directory else { return }
        for name in try SystemDisk().entryNames(in: directory) where name.hasPrefix("lax-") {
            try SystemDisk().remove("\(directory)/\(name)")
        }
    }
}

extension LaxBackend {
    /// `lax`; `lax_atomic`, which claims the guarantees; and `lax_blocks`.
    public static func factories(over base: BackendFactory) -> [BackendFactory] {
        var (atomic, blocks) = (Quirks(), Quirks())
        (atomic.claimsGuarantees, blocks.hasBlocks) = (true, true)
        return [("lax", Quirks()), ("lax_atomic", atomic), ("lax_blocks", blocks)].map {
            factory($0, over: base, habits: $1)
        }
    }
}
