import KVProtocols
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

/// Records every moment during a disk call or a backend operation: the stored data, and the entries that had been
/// acknowledged.
final class CrashRecorder: Sendable {
    struct Moment: Sendable {
        var image: DiskImage
        var content: FakeBackend.Content
        /// The job that the flusher may have been running at the same time.
        var job: FlushJob?
        var acknowledged: UInt64
    }

    private struct Moments: Sendable {
        var image = DiskImage()
        var content: FakeBackend.Content
        var job: FlushJob?
        var acknowledged: UInt64 = 0
        var all: [Moment] = []

        mutating func keep() {
            all.append(Moment(image: image, content: content, job: job, acknowledged: acknowledged))
        }
    }

    private let moments: Mutex<Moments>

    init(backend: FakeBackend, acknowledged: UInt64) {
        let content = backend.state.withLock { $0.content }
        moments = Mutex(Moments(content: content, acknowledged: acknowledged))
    }

    /// Every entry up to here was reported durable.
    var acknowledged: UInt64 { moments.withLock { $0.acknowledged } }

    func acknowledge(_ position: UInt64) {
        moments.withLock { $0.acknowledged = max($0.acknowledged, position) }
    }

    /// Sets the job that is being flushed. Until the next call, a crash may leave any part of it behind.
    func flushing(_ job: FlushJob?) { moments.withLock { $0.job = job } }

    func record(_ image: DiskImage) {
        moments.withLock { moments in
            moments.image = image
            moments.keep()
        }
    }

    func record(content: FakeBackend.Content) {
        moments.withLock { moments in
            moments.content = content
            moments.keep()
        }
    }

    func takeAll() -> [Moment] {
        moments.withLock { moments in
            defer { moments.all = [] }
            return moments.all
        }
    }
}

/// Opens the state after crashes and checks the guarantees: every acknowledged entry is there, and the content is
/// exactly a prefix of the staged entries, in records, states, metadata and digests.
struct CrashChecker {
    static let partitions = 2
    static let directory = "/data"

    static var settings: NodeStorage.Settings {
        NodeStorage.Settings(
            seed: StorageFixture.seed, segmentBytes: 8 << 10, overlayLimitBytes: 64 << 10, flushOperations: 4,
            retryMilliseconds: 1)
    }

    static func open(
        _ disk: SimulatedDisk, _ backend: FakeBackend, _ events: EventQueue
    ) throws(StorageError) -> NodeStorage {
        let directory = try DataDirectory(path: directory, backendType: "fake", disk: disk, newIdentity: 7)
        do {
            let storage = try NodeStorage(
                directory: directory, backend: backend, partitions: partitions, settings: settings, driver: .caller,
                // A test opens thousands of states, and clearing the default cache would take a quarter of the time.
                versionCache: VersionCache(partitions: partitions, capacity: 1 << 10)
            ) { events.append($0) }
            // Only in memory, so that the marker adds no crash points.
            try directory.replaceMarker({ $0.level = ClusterLevel.newest }, write: { _, _ in })
            #expect(storage.inconsistentPartitions.isEmpty, "a crash is not corruption")
            storage.tick(nowMilliseconds: 1)
            return storage
        } catch {
            directory.release()
            throw error
        }
    }

    let contents: [StorageWorld.Content]
    private let kind: FakeBackend
    private(set) var states = 0

    init(_ world: StorageWorld) {
        contents = world.contents
        kind = world.backend
    }

    /// Opens the storage after each power cut that is possible at `moment`.
    mutating func check(_ moment: CrashRecorder.Moment, drawn: Int, _ randomness: inout Randomness) throws {
        for image in moment.image.crashes(drawn: drawn, &randomness) {
            let backend = backend(moment, &randomness)
            let disk = try check(image, backend, from: moment.acknowledged)
            // Opening also writes, and the power may fail again while it does.
            guard randomness.oneIn(3), let again = disk.randomElement(using: &randomness) else { continue }
            _ = try check(again.crashed(&randomness), backend.reopened(), from: moment.acknowledged)
        }
    }

    /// The backend as the crash left it, within the flusher's job if there was one.
    func backend(_ moment: CrashRecorder.Moment, _ randomness: inout Randomness) -> FakeBackend {
        let backend = kind.reopened()
        backend.state.withLock { $0.content = moment.content }
        guard let job = moment.job else { return backend }
        backend.state.withLock { $0.operationsLeft = Int.random(in: 0..<20, using: &randomness) }
        // The power may fail during the job.
        do { try job.run(backend) } catch {}
        return backend.reopened()
    }

    /// Opens, compares and closes. Returns the moments during the open at which the power may fail.
    private mutating func check(
        _ image: DiskImage, _ backend: FakeBackend, from acknowledged: UInt64
    ) throws -> [DiskImage] {
        states += 1
        let recorder = ImageRecorder()
        let disk = SimulatedDisk(image) { recorder.append($0) }
        let storage = try Self.open(disk, backend, EventQueue())
        defer { storage.abandon() }
        try Self.compare(storage, contents, from: acknowledged)
        return recorder.all
    }

    @discardableResult
    static func compare(
        _ storage: NodeStorage, _ contents: [StorageWorld.Content], from acknowledged: UInt64
    ) throws -> UInt64 {
        let position = storage.durablePosition
        #expect(position == storage.appendedPosition)
        try #require(position >= acknowledged, "acknowledged entries are gone")
        try #require(position < contents.count, "entries that were never staged")
        let expected = contents[Int(position)]
        var found = StorageWorld.Content(node: try storage.nodeMetadata("identity"))
        for number in 0..<partitions {
            let partition = PartitionID(UInt16(number))
            let records = try storage.everything(partition, limit: 100)
            if !records.isEmpty { found.records[partition] = records }
            if storage.state(of: partition) != .empty { found.states[partition] = storage.state(of: partition) }
            let matches = storage.digest(of: partition) == digest(of: records)
            try #require(matches, "the digest of partition \(number) at position \(position)")
        }
        // Compared outside the macro, which would print all of it.
        let isEqual = found == expected
        try #require(isEqual, "the content at position \(position)")
        return position
    }
}

/// The content of a disk at each of its calls.
private final class ImageRecorder: Sendable {
    private let images = Mutex<[DiskImage]>([])

    func append(_ image: DiskImage) { images.withLock { $0.append(image) } }

    var all: [DiskImage] { images.withLock { $0 } }
}
