import Foundation
import KVProtocols
import KVTestSupport
import Synchronization

@testable import KVSimulatedStorage
@testable import KVStorage

/// A storage with its directory, and the events of its threads in order of arrival.
final class StorageFixture {
    static let partitions = 4
    static let seed: UInt64 = 42

    let directory: DataDirectory
    let backend: FakeBackend
    let storage: NodeStorage
    let events: Monitor<[StorageEvent]>

    init(
        _ place: TestDirectory, disk: (any StorageDisk)? = nil, backend: FakeBackend,
        settings: NodeStorage.Settings = StorageFixture.small
    ) throws {
        let directory = try DataDirectory(
            path: disk == nil ? place.path : "/data", backendType: "fake", disk: disk ?? SystemDisk(),
            newIdentity: UInt64.random(in: 1...UInt64.max))
        let events = Monitor<[StorageEvent]>([])
        self.directory = directory
        self.backend = backend
        self.events = events
        storage = try NodeStorage(
            directory: directory, backend: backend, partitions: StorageFixture.partitions, settings: settings,
            driver: .threads
        ) { event in
            events.update { $0.append(event) }
        }
    }

    static var small: NodeStorage.Settings {
        NodeStorage.Settings(
            seed: seed, segmentBytes: 16 << 10, overlayLimitBytes: 64 << 10, flushOperations: 7, retryMilliseconds: 1)
    }

    /// Handles events until the condition holds. A condition that never holds ends the test by its time limit.
    func wait(until condition: (NodeStorage) -> Bool) {
        while true {
            let next = events.update { events in
                defer { events.removeAll() }
                return events
            }
            for event in next { storage.handle(event) }
            if condition(storage) { return }
            _ = events.wait(milliseconds: 50) { $0.isEmpty ? nil : true }
        }
    }

    /// Commits, and waits until everything is durable or the storage has failed.
    func sync() {
        storage.commit()
        wait { $0.durablePosition == $0.appendedPosition || $0.failure != nil }
    }

    /// Flushes everything staged so far, or waits until that has failed.
    func flush() {
        let target = storage.appendedPosition
        var now: UInt64 = storage.nowMilliseconds
        wait { storage in
            now += 100
            storage.tick(nowMilliseconds: now)
            return (storage.flushedPosition >= target && !storage.view.isFlushing && storage.view.active.isEmpty)
                || storage.failure != nil
        }
    }

    /// Stops the threads as a crash would.
    func crash() { storage.abandon() }
}

func record(_ key: Key, _ counter: UInt64, _ value: String?) -> Record {
    Record(
        key: key, version: Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: counter),
        value: value.map { Array($0.utf8) })
}

func key(_ text: String) throws -> Key { try Key(text) }

extension NodeStorage {
    /// Writes as a machine does, which reads the version first.
    func write(_ partition: PartitionID, _ key: Key, _ counter: UInt64, _ value: String?) throws {
        put(partition, key, record(key, counter, value), replacing: try version(partition, key))
    }

    func everything(_ partition: PartitionID, limit: Int = 3) throws -> [Key: Record] {
        var result: [Key: Record] = [:]
        var request = ScanRequest(partition: partition, limit: limit)
        while true {
            let page = try scan(request)
            for entry in page.entries { result[entry.key] = entry.record }
            guard !page.isLast, let last = page.entries.last else { return result }
            request.after = last.key
        }
    }
}

/// The expected digest of this content.
func digest(of content: [Key: Record]) -> PartitionDigest {
    var digest = PartitionDigest()
    for (key, record) in content {
        digest.update(key, from: nil, to: record.version, seed: StorageFixture.seed)
    }
    return digest
}
