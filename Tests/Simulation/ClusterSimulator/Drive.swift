import KVLaxBackend
import KVProtocols
import KVSplittingBackend
import Synchronization

@testable import KVSimulatedStorage
@testable import KVSimulator

/// A host's storage, which outlives its processes, and its current faults.
final class Drive: @unchecked Sendable {
    /// When each fault ends.
    struct Faults {
        var slowReads: UInt64 = 0
        var hungReads: UInt64 = 0
        var slowWrites: UInt64 = 0
        var hungWrites: UInt64 = 0
        var fullBackend: UInt64 = 0
        var fullJournal: UInt64 = 0
    }

    /// The extra duration of each call. No delay extends beyond `until`.
    struct Delays {
        var sync: UInt64 = 0
        var flush: UInt64 = 0
        var read: UInt64 = 0
        var until: UInt64 = 0
    }

    var faults = Faults()
    var delays = Delays()
    /// `nil` if the disk's size is unlimited.
    var volume: Volume?
    /// The cluster has continued without this node, so the node may be ordered to move its data aside.
    var isAbandoned = false
    /// Whether a process of this release, unlike an `OldRelease`, has opened the node's storage.
    var hasRunThisRelease = false
    private(set) var disk = SimulatedDisk()
    private(set) var backend: FakeBackend
    private(set) var wasCorrupted = false
    private(set) var wasRestored = false
    /// The time that the current call of `measuring` has spent in backend reads.
    private(set) var spent: UInt64?
    private let time: Timeline
    private let scenario: Scenario
    private var flushedRecords: [Key: [Record]] = [:]
    private var crashPoints: [DiskImage]?

    init(_ scenario: Scenario, host: String, time: Timeline) {
        self.scenario = scenario
        self.time = time
        volume = scenario.space.map { Volume(capacity: $0.capacities[host]!, keepsPages: $0.keepsPages) }
        backend = FakeBackend(
            atomic: scenario.hasAtomicBatches, unordered: !scenario.hasAtomicBatches, pageLimit: scenario.pageLimit)
        mount(DiskImage())
    }

    var flushedValues: [[UInt8]] { flushedRecords.filter { !$0.key.isOfRedis }.values.joined().compactMap(\.value) }

    var keys: [Key] { backend.state.withLock { $0.content.records.values.flatMap(\.keys) }.sorted() }

    /// The backend of a starting process.
    func open() throws -> any StorageBackend {
        guard scenario.profile.hasLaxBackends else { return DriveBackend(self) }
        var habits = LaxBackend.Quirks()
        (habits.claimsGuarantees, habits.maximumValueLength) = (scenario.hasAtomicBatches, 48)
        let lax = LaxBackend(DriveBackend(self), partitions: scenario.partitions, habits: habits)
        // With one secret, equal replicas have equal parts, and the comparison of replicas finds any orphan.
        return try SplittingBackend(lax, partitions: scenario.partitions) { [self] in
            time.count(.splitValues)
            return 1
        }
    }

    func writeLatency(isFlush: Bool) -> UInt64 {
        time.remaining(until: faults.hungWrites)
            + min(isFlush ? delays.flush : delays.sync, time.remaining(until: delays.until))
            + time.random.around(time.now < faults.slowWrites ? 200_000 : scenario.syncLatency)
    }

    /// Call before the storage uses the disk.
    func updateFreeSpace() {
        disk.state.withLock { state in
            state.isFull = time.now < faults.fullJournal
            guard let volume else { return }
            (state.capacity, state.otherBytes) = (volume.capacity, volume.fileBytes + volume.foreignBytes)
            state.freeHeaderBytes = SpaceScenario.freeHeaderBytes
        }
    }

    var freeBytes: Int {
        updateFreeSpace()
        return disk.state.withLock { $0.freeBytes } ?? .max
    }

    /// Does nothing the second time, because docs/reference/storage.md excludes a process that keeps taking freed
    /// space.
    func fill(leaving left: Int) {
        guard volume?.foreignBytes == 0, case let taken = freeBytes - left, taken > 0 else { return }
        volume?.foreignBytes = taken
    }

    fileprivate func measureBackend() {
        guard volume != nil else { return }
        volume?.measure(backend.state.withLock { $0.content })
        updateFreeSpace()
    }

    /// Returns how long the backend reads of `body` took.
    func measuring(_ body: () -> Void) -> UInt64 {
        spent = 0
        body()
        return spent.take() ?? 0
    }

    /// Keeps the state of a random moment within `lastSteps`, and detaches the dying process from the storage.
    func crash(losesPower: Bool, lastSteps: () -> Void) {
        if volume != nil { disk.state.withLock { Self.writeBackReserves(in: &$0.image) } }
        crashPoints = [disk.state.withLock { $0.image }]
        backend.state.withLock { $0.operationsLeft = time.random.below(8) }
        lastSteps()
        let image = time.random.pick(crashPoints.take() ?? [])
        var randomness = Randomness(time.random.next())
        mount(losesPower ? image.crashed(&randomness) : image)
        backend = backend.reopened()
    }

    func backUp() -> (DiskImage, FakeBackend) { (disk.state.withLock { $0.image }, backend.reopened()) }

    func restore(_ backup: (DiskImage, FakeBackend)) {
        mount(backup.0)
        (backend, wasRestored) = (backup.1, true)
    }

    /// Returns whether there was a record to corrupt.
    func corrupt(_ key: Key, _ fault: ClusterFault) -> Bool {
        let partition = key.partition(of: scenario.partitions)
        let isChanged = backend.state.withLock { state in
            let held = state.content.records[partition]?[key]
            if fault == .garbledRecord { return held != nil && state.corrupt.insert(key).inserted }
            let wrong = fault == .droppedRecord ? nil : flushedRecords[key].map { time.random.pick($0) }
            state.content.records[partition, default: [:]][key] = wrong
            state.corrupt.remove(key)
            time.trace(
                "\(key) changes from \(held.map(TraceFormat.text) ?? "nothing") to \(wrong.map(TraceFormat.text) ?? "nothing")"
            )
            return wrong != held
        }
        wasCorrupted = wasCorrupted || isChanged
        return isChanged
    }

    /// Silently replaces or drops the backend's record. Returns the previous one.
    func replace(_ key: Key, with wrong: Record?) -> Record? {
        wasCorrupted = true
        let partition = key.partition(of: scenario.partitions)
        return backend.state.withLock { state in
            defer { state.content.records[partition, default: [:]][key] = wrong }
            return state.content.records[partition]?[key]
        }
    }

    /// The node does not sync the reserve files, because it creates them long before a disk fills up. In a simulation,
    /// a disk fills up within a second.
    private static func writeBackReserves(in image: inout DiskImage) {
        for path in image.names.keys.sorted() where ["piece-", "reserve", "spare-"].contains(where: path.contains) {
            if let id = image.id(of: path) { image.sync(id) }
        }
        for directory in ["", "/ballast", "/journal"] { image.syncDirectory("/data/.kv" + directory) }
    }

    private func mount(_ image: DiskImage) {
        disk = SimulatedDisk(image) { [weak self] in self?.crashPoints?.append($0) }
    }

    fileprivate func chargeRead() {
        guard let before = spent else { return }
        let latency = time.now < faults.slowReads ? 20_000 : scenario.readLatency
        spent =
            max(before, time.remaining(until: faults.hungReads)) + time.random.around(latency)
            + min(delays.read, time.remaining(until: max(delays.until, before) - before))
    }

    fileprivate func admit(_ batch: [StorageOperation]) throws(StorageError) {
        let isFull = time.now < faults.fullBackend
        // A lax backend leaves the first steps of a batch applied.
        guard !isFull || scenario.profile.hasLaxBackends && time.random.chance(0.5) else { throw SimulatedDisk.full }
        guard volume.map({ $0.holds(batch, freeBytes: freeBytes) }) != false else { throw SimulatedDisk.full }
        for case .put(_, let key, let record) in batch { flushedRecords[key, default: []].append(record) }
        for case .purge in batch { time.count(.purges) }
    }
}

/// One process's view of a drive's backend: reads take simulated time, and writes need free space.
final class DriveBackend: StorageBackend {
    private let drive: Drive
    private let base: FakeBackend

    init(_ drive: Drive) {
        self.drive = drive
        base = drive.backend
    }

    var capabilities: BackendCapabilities { base.capabilities }

    func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        drive.chargeRead()
        return try base.read(partition, key)
    }

    func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        drive.chargeRead()
        return try base.scan(request)
    }

    func apply(_ batch: [StorageOperation]) throws(StorageError) {
        try drive.admit(batch)
        defer { drive.measureBackend() }
        try base.apply(batch)
    }

    func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
        try base.metadata(scope, name)
    }

    func statistics() throws(StorageError) -> BackendStatistics {
        var metrics = try base.statistics()
        if let volume = drive.volume {
            (metrics.bytesOnDisk, metrics.bytesReusable) = (UInt64(volume.fileBytes), UInt64(volume.reusableBytes))
        }
        return metrics
    }

    func close() throws(StorageError) { try base.close() }
    func destroy() throws(StorageError) { try base.destroy() }
}
