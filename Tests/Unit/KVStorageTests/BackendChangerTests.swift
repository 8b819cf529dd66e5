import Foundation
import KVProtocols
import KVTestSupport
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

/// Fake stores by path, which keep their content when they are closed and lose it when they are destroyed.
private final class Stores: Sendable {
    typealias Filter = @Sendable (_ path: String, [StorageOperation]) throws(StorageError) -> [StorageOperation]

    let stores = Mutex<[String: FakeBackend]>([:])
    /// Decides which operations reach a store.
    let filter = Mutex<Filter?>(nil)

    /// Called before a store is opened again.
    let beforeReopening = Mutex<(@Sendable () -> Void)?>(nil)

    func open(_ path: String) -> any StorageBackend {
        if paths.contains(path) || paths.contains("\(path)/.kv/returning") { beforeReopening.withLock { $0 }?() }
        let store = stores.withLock { stores in
            // These stores have no files for the changer to move.
            if let moved = stores.removeValue(forKey: "\(path)/.kv/returning") { stores[path] = moved }
            let store = stores[path]?.reopened() ?? FakeBackend(pageLimit: path.hasSuffix("staging") ? 2 : 5)
            stores[path] = store
            return store
        }
        return Handle(store: store, path: path, owner: self)
    }

    var paths: [String] { stores.withLock { $0.keys.sorted() } }

    private final class Handle: StorageBackend {
        let store: FakeBackend
        let path: String
        let owner: Stores

        init(store: FakeBackend, path: String, owner: Stores) {
            self.store = store
            self.path = path
            self.owner = owner
        }

        var capabilities: BackendCapabilities { store.capabilities }
        func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
            try store.read(partition, key)
        }
        func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage { try store.scan(request) }
        func apply(_ batch: [StorageOperation]) throws(StorageError) {
            try store.apply(owner.filter.withLock { $0 }?(path, batch) ?? batch)
        }
        func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
            try store.metadata(scope, name)
        }
        func statistics() throws(StorageError) -> BackendStatistics { try store.statistics() }
        func close() throws(StorageError) { try store.close() }
        func destroy() throws(StorageError) {
            try store.close()
            owner.stores.withLock { $0[path] = nil }
        }
    }
}

extension FakeBackend.Content {
    /// Without the records of a claim by the directory of a `World`.
    fileprivate var unclaimedMetadata: [MetadataScope: [String: [UInt8]]] {
        var rest = metadata
        for name in ["storage_owner", "storage_claim_arrival", "storage_claim_door"]
        where rest[.node]?[name] == [7, 0, 0, 0, 0, 0, 0, 0] {
            rest[.node]?[name] = nil
        }
        return rest
    }
}

/// A directory of the type `old` that is being changed to `new`, and a model of its content.
/// `@unchecked Sendable`: one thread at a time calls `flush`.
private final class World: @unchecked Sendable {
    static let partitions = 3

    let place: TestDirectory
    let directory: DataDirectory
    let stores = Stores()
    let model = FakeBackend()
    let changer: BackendChanger
    var random: SplitMix64
    var digestSeed: UInt64 = 1
    private var sequence: UInt64 = 0

    init(seed: UInt64 = 1, disk: any StorageDisk = SystemDisk(), reserveBytes: Int = 0, converts: Bool = true) throws {
        place = try TestDirectory()
        random = SplitMix64(seed: seed)
        directory = try DataDirectory(path: place.path, backendType: "old", disk: disk, newIdentity: 7)
        func choice(_ type: String, _ stores: Stores) -> BackendChanger.BackendSpec {
            BackendChanger.BackendSpec(type: type, name: type) { stores.open($0) }
        }
        var settings = BackendChanger.Settings(
            partitionCount: Self.partitions, metadataNames: { _ in ["note"] }, findLeftover: { _ in nil })
        settings.stepLimits = FlushJob.Limits(operations: 3, bytes: 1 << 10)
        settings.reserveBytes = reserveBytes
        changer = BackendChanger(
            stores.open(place.path), as: choice("old", stores), changingTo: converts ? choice("new", stores) : nil,
            in: directory,
            settings: settings)
        for _ in 0..<15 { try flush(wipes: false) }
    }

    /// Random changes in two batches, of which the second ends with a checkpoint.
    func flush(wipes: Bool = true) throws {
        for isLast in [false, true] {
            var batch = try (0..<3).map { _ in try operation(wipes: wipes) }
            if isLast { batch += try ending(after: batch) }
            try changer.backend.apply(batch)
            try model.apply(batch)
        }
    }

    /// The digests and the checkpoint.
    private func ending(after batch: [StorageOperation]) throws -> [StorageOperation] {
        let next = model.reopened()
        try next.apply(batch)
        let digests = (0..<Self.partitions).map { number in
            let partition = PartitionID(UInt16(number))
            var digest = PartitionDigest()
            for (key, record) in next.state.withLock({ $0.content.records[partition] ?? [:] }) {
                digest.update(key, from: nil, to: record.version, seed: digestSeed)
            }
            return StorageOperation.metadata(
                .partition(partition), StorageCheckpoint.digestName, DigestCodec.encode(digest))
        }
        let checkpoint = StorageCheckpoint(
            position: sequence, directoryID: 7, digestSeed: digestSeed, partitionCount: Self.partitions)
        return digests + [.metadata(.node, StorageCheckpoint.name, checkpoint.bytes)]
    }

    /// Takes the steps of a copy to the staging directory, with `between` after each.
    func stage(between: () throws -> Void) throws {
        let (backend, path) = (changer.backend, directory.stagingPath)
        try backend.beginCopy(
            to: stores.open(path), partitions: Self.partitions, limits: FlushJob.Limits(operations: 3, bytes: 1 << 10))
        while true {
            switch try backend.withCopy({ $0.stage }) {
            case .copied: try backend.reopenCopy { stores.open(path) }
            case .verified:
                let previous = try backend.switchToCopy(nodeMetadataNames: { _ in ["note"] }) {
                    () throws(StorageError) in
                    try directory.switchLocation(toBackend: "new")
                }
                if previous != nil { return }
            default: try backend.withCopy { copy throws(StorageError) in try copy.step() }
            }
            try between()
        }
    }

    private func operation(wipes: Bool) throws -> StorageOperation {
        sequence += 1
        let key = try Key("key\(random.next() % 40)")
        let partition = key.partition(of: Self.partitions)
        let bytes = Array("\(sequence)".utf8)
        let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: sequence)
        return switch random.next() % 40 {
        case 0 where wipes: .wipe(partition)
        case 1...2: .metadata(.node, "note", bytes)
        case 3...4: .metadata(.partition(partition), StorageCheckpoint.stateName, bytes)
        case 5...14: .purge(partition, key)
        case 15...18: .put(partition, key, Record(key: key, version: version, value: nil))
        default: .put(partition, key, Record(key: key, version: version, value: bytes))
        }
    }

    /// The type in the marker on disk, and whether the place that it names has exactly the model's content.
    func stored() throws -> (type: String?, isComplete: Bool) {
        let path = try DataDirectory.backendPath(of: place.path)
        let store = try #require(stores.stores.withLock { $0[path] })
        let (found, wanted) = (store.state.withLock { $0.content }, model.state.withLock { $0.content })
        let isComplete =
            found.records.filter { !$1.isEmpty } == wanted.records.filter { !$1.isEmpty }
            && found.unclaimedMetadata == wanted.metadata
        return (try DataDirectory.storedBackendType(of: place.path), isComplete)
    }
}

@Suite(.timeLimit(.minutes(3))) struct BackendChangerTests {
    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `writes during a change all reach the new backend, and reads never fail`(seed: UInt64) throws {
        let world = try World(seed: seed)
        try world.changer.start()
        while world.changer.change?.state == .running {
            try world.flush()
            let key = try Key("key\(world.random.next() % 40)")
            let partition = key.partition(of: World.partitions)
            #expect(try world.changer.backend.read(partition, key) == world.model.read(partition, key))
        }
        #expect(world.changer.change?.state == .finished, "\(world.changer.change?.error ?? "")")
        try world.changer.backend.close()
        #expect(try world.stored() == ("new", true))
        #expect(world.stores.paths == [world.place.path])
        #expect(!FileManager.default.fileExists(atPath: world.directory.stagingPath))
    }

    /// Without a thread, so that a seed always gives the same interleaving.
    @Test(arguments: 1...30 as ClosedRange<UInt64>)
    func `a copy equals its source after writes between all its steps`(seed: UInt64) throws {
        let world = try World(seed: seed)
        // This would deadlock if the copy kept the backend's turn while it reopens.
        world.stores.beforeReopening.withLock { $0 = { [unowned world] in for _ in 0..<8 { try! world.flush() } } }
        try world.stage { try world.flush() }
        #expect(try world.stored() == ("new", true))
    }

    @Test func `the switch waits for the end of a flush`() throws {
        let world = try World()
        try world.changer.backend.apply([.metadata(.node, "note", [1])])
        try world.changer.backend.beginCopy(
            to: FakeBackend(), partitions: World.partitions, limits: LiveCopy.stepLimits)
        let previous = try world.changer.backend.switchToCopy(nodeMetadataNames: { _ in [] }) {
            Issue.record("it switched")
        }
        #expect(previous == nil)
    }

    @Test func `batches are reported as atomic only after the switch to the new backend`() throws {
        let world = try World()
        #expect(!world.changer.backend.capabilities.atomicBatches)
        world.changer.attemptChange()
        #expect(world.changer.backend.capabilities.atomicBatches)
    }

    enum Fault: CaseIterable { case losesRecord, altersRecord, losesMetadata, isFull }

    @Test(arguments: Fault.allCases, [false, true])
    func `a faulty copy is deleted instead of its source, and the retry succeeds`(fault: Fault, isSecond: Bool) throws {
        let world = try World()
        let faulty = isSecond ? [world.directory.secondCopyPath, world.place.path] : [world.directory.stagingPath]
        world.stores.filter.withLock { filter in
            filter = { path, batch throws(StorageError) in
                guard faulty.contains(path) else { return batch }
                switch (fault, batch.last) {
                case (.isFull, _): throw StorageError(.full, "the disk is full")
                case (.losesRecord, .put?), (.losesMetadata, .metadata?): return batch.dropLast()
                case (.altersRecord, .put(let partition, let key, let record)?):
                    return batch + [.put(partition, key, Record(key: key, version: record.version, value: [0]))]
                default: return batch
                }
            }
        }
        world.changer.attemptChange()
        #expect(world.changer.change?.state == .failed)
        #expect(world.changer.change?.error?.contains(fault == .isFull ? "full" : "differs") == true)
        try world.flush()
        #expect(try world.stored() == (isSecond ? "new" : "old", true))
        #expect(world.stores.paths == [world.directory.backendPath])

        world.stores.filter.withLock { $0 = nil }
        world.changer.compact(id: 1)
        world.changer.attemptChange()
        #expect(world.changer.change?.state == .finished && world.changer.change?.from == "old")
        #expect(try world.stored() == ("new", true))
        #expect(world.stores.paths == [world.place.path])
    }

    @Test func `a failed write to the copy aborts the copy, but not the node's batch`() throws {
        let world = try World()
        let (backend, target) = (world.changer.backend, FakeBackend())
        try backend.beginCopy(to: target, partitions: World.partitions, limits: LiveCopy.stepLimits)
        target.state.withLock { $0.failures = [StorageError(.full, "the disk is full")] }
        try backend.apply([.wipe(PartitionID(0))])
        #expect(code { try backend.withCopy { _ in } } == .full)
    }

    @Test func `a corrupt record is not copied as if it were absent`() throws {
        let world = try World()
        let source = try #require(world.stores.stores.withLock { $0[world.place.path] })
        source.state.withLock { $0.corrupt = Set($0.content.records.values.flatMap(\.keys).sorted().suffix(1)) }
        world.changer.attemptChange()
        #expect(world.changer.change?.error?.hasPrefix("damaged") == true)
        #expect(try world.stored() == ("old", true))
    }

    @Test(arguments: [false, true])
    func `a source that hides a record from its scans is kept`(isReverted: Bool) throws {
        let world = try World()
        let source = try #require(world.stores.stores.withLock { $0[world.place.path] })
        source.state.withLock { state in
            let (partition, records) = state.content.records.first { !$1.isEmpty }!
            let key = records.keys.min()!
            state.content.records[partition]?[key] = isReverted ? Record(key: key, version: .zero, value: [1]) : nil
        }
        world.changer.attemptChange()
        #expect(world.changer.change?.error?.contains("do not match their digest") == true)
        #expect(world.stores.paths == [world.place.path])
        #expect(try DataDirectory.storedBackendType(of: world.place.path) == "old")
    }

    @Test func `a copy is verified again when the seed of the digests changes`() throws {
        let world = try World()
        try world.stage {
            if try world.changer.backend.withCopy({ $0.stage }) == .verified { world.digestSeed = 2 }
            try world.flush()
        }
        #expect(try world.stored() == ("new", true))
    }

    @Test(arguments: [(true, "already has data"), (false, "outside its directory")])
    func `a backend whose copy shares its data is neither copied nor destroyed`(converts: Bool, reason: String) throws {
        let world = try World(converts: converts)
        world.stores.stores.withLock { $0[world.directory.stagingPath] = $0[world.place.path] }
        if !converts { world.changer.compact(id: 1) }
        world.changer.attemptChange()
        #expect(world.changer.change?.error?.contains(reason) == true)
        #expect(world.stores.paths.count == 2)
    }

    @Test func `the records of an interrupted copy in a named store are dropped`() throws {
        let (world, named) = (try World(), FakeBackend())
        try StoreOwnership(of: named, partitions: 0).claim(for: world.directory.identity)
        let key = try Key("deleted since")
        try named.apply([.put(key.partition(of: World.partitions), key, Record(key: key, version: .zero, value: [1]))])
        world.stores.stores.withLock { $0[world.directory.stagingPath] = named }
        world.changer.attemptChange()
        #expect(try world.stored() == ("new", true), "\(world.changer.change?.error ?? "")")
    }

    @Test func `nothing is written when the disk has too little space`() throws {
        let world = try World(reserveBytes: 1 << 60)
        world.changer.attemptChange()
        #expect(world.changer.change?.error?.contains("MiB more free disk space") == true)
        #expect(!FileManager.default.fileExists(atPath: world.directory.stagingPath))
        #expect(try world.stored() == ("old", true))
    }

    @Test func `a node that rejects writes for lack of space can still be compacted`() throws {
        let world = try World(reserveBytes: 1 << 60, converts: false)
        world.changer.compact(id: 1)
        world.changer.attemptChange()
        #expect(world.changer.change?.state == .finished)
        #expect(try world.stored() == ("old", true))
    }

    @Test func `whichever file operation fails, the marker names a complete store`() throws {
        var (poisoned, calls) = (0, 0)
        while true {
            calls += 1
            let disk = FailingDisk(after: calls)
            guard let world = try? World(disk: disk) else { continue }
            world.changer.attemptChange()
            if code({ try world.flush() }) == .poisoned {
                poisoned += 1
                world.changer.attemptChange()
                #expect(world.stores.paths.count == 2, "a later start may use either copy")
            }
            #expect(try world.stored().isComplete, "after \(calls) calls")
            if !disk.hasFailed { break }
        }
        #expect(poisoned == 4, "the rename and the sync of two markers")
    }

    @Test func `after a power cut at any moment, the marker names a complete store`() throws {
        final class Moments: Sendable {
            let stores = Mutex<Stores?>(nil)
            let all = Mutex<[(DiskImage, [String: FakeBackend])]>([])

            func add(_ image: DiskImage) {
                guard let copies = stores.withLock({ $0?.stores.withLock { $0.mapValues { $0.reopened() } } }) else {
                    return
                }
                all.withLock { $0.append((image, copies)) }
            }
        }
        let moments = Moments()
        let disk = SimulatedDisk(observe: moments.add)
        disk.state.withLock { $0.space = DiskSpace(totalBytes: 1 << 40, freeBytes: 1 << 40, freeInodes: 1 << 20) }
        let world = try World(disk: disk)
        moments.stores.withLock { $0 = world.stores }
        world.changer.attemptChange()
        moments.add(disk.state.withLock { $0.image })
        #expect(world.changer.change?.state == .finished)

        let wanted = world.model.state.withLock { $0.content }
        var (randomness, places) = (Randomness(1), Set<String>())
        for (moment, stores) in moments.all.withLock({ $0 }) {
            for image in moment.crashes(drawn: 4, &randomness) {
                let directories = ["old", "new"].compactMap {
                    try? DataDirectory(
                        path: world.place.path, backendType: $0, disk: SimulatedDisk(image), newIdentity: 8)
                }
                try #require(directories.count == 1)
                let path = directories[0].backendPath
                let found = try #require(stores[path], "the store in \(path) was deleted").state.withLock { $0.content }
                #expect(image.names[path] == .directory)
                #expect(found.records.filter { !$1.isEmpty } == wanted.records.filter { !$1.isEmpty })
                #expect(found.unclaimedMetadata == wanted.metadata)
                places.insert("\(directories[0].currentMarker.type) \(path)")
            }
        }
        #expect(places.count == 3, "before, between and after the two copies")
    }

    @Test func `a compaction runs once for each request, and keeps a level that was raised`() throws {
        let world = try World()
        world.changer.attemptChange()
        try world.directory.replaceMarker {
            $0.level = 8
        } write: { bytes, path throws(StorageError) in
            try FileReplacement.write(bytes, to: path)
        }
        for expected in [BackendChange.State.running, .finished] {
            world.changer.compact(id: 5)
            #expect(world.changer.change?.state == expected)
            world.changer.attemptChange()
        }
        #expect(world.changer.change?.isCompaction == true)
        #expect(try world.stored() == ("new", true))
        #expect(try DataDirectory.level(of: world.place.path) == 8)
    }
}
