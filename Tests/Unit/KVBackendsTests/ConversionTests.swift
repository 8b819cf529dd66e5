import Foundation
import KVConformance
import KVProtocols
import KVTestSupport
import Synchronization
import Testing

@testable import KVStorage

/// Converts a node's directory from one backend to another. All data is copied, and the old directory is permanently
/// closed.
@Suite struct ConversionTests {
    private static let partitions = ConformanceSuite.partitions
    private static let pairs = TestedBackend.durable.flatMap { from in
        TestedBackend.durable.filter { $0.factory.type != from.factory.type }.map { (from, $0) }
    }

    /// A backend that fails after a number of batches, as if the process had crashed there.
    private final class Interrupted: StorageBackend {
        let subject: any StorageBackend
        private let left: Mutex<Int>

        init(_ subject: any StorageBackend, after batches: Int) {
            self.subject = subject
            left = Mutex(batches)
        }

        var capabilities: BackendCapabilities { subject.capabilities }
        func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
            try subject.read(partition, key)
        }
        func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage { try subject.scan(request) }
        func apply(_ batch: [StorageOperation]) throws(StorageError) {
            let works = left.withLock { left in
                left -= 1
                return left >= 0
            }
            guard works else { throw StorageError(.io, "the process ended here") }
            try subject.apply(batch)
        }
        func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
            try subject.metadata(scope, name)
        }
        func statistics() throws(StorageError) -> BackendStatistics { try subject.statistics() }
        func close() throws(StorageError) { try subject.close() }
        func destroy() throws(StorageError) { try subject.destroy() }
    }

    /// The content of a node's storage, as the storage reports it.
    private struct Content: Equatable {
        var identity: UInt64
        var position: UInt64
        var note: [UInt8]?
        var states: [PartitionState]
        var digests: [PartitionDigest]
        var records: [Key: Record]
    }

    private func place(_ subject: TestedBackend, _ directory: TestDirectory, after batches: Int? = nil)
        -> StorageConversion.Place
    {
        StorageConversion.Place(path: directory.path, type: subject.factory.type) { partitions throws(StorageError) in
            let backend = try subject.open(directory, partitions: partitions)
            return batches.map { Interrupted(backend, after: $0) } ?? backend
        }
    }

    private func withStorage<Result>(
        _ subject: TestedBackend, _ directory: TestDirectory, _ body: (NodeStorage, DataDirectory) throws -> Result
    ) throws -> Result {
        let dataDirectory = try DataDirectory(path: directory.path, backendType: subject.factory.type)
        let storage = try NodeStorage(
            directory: dataDirectory, backend: try subject.open(directory), partitions: Self.partitions,
            settings: NodeStorage.Settings(seed: 99, segmentBytes: 1 << 20), notify: { _ in })
        let result = Swift.Result { try body(storage, dataDirectory) }
        try storage.stop()
        return try result.get()
    }

    private func fill(_ subject: TestedBackend, _ directory: TestDirectory) throws {
        try withStorage(subject, directory) { storage, _ in
            for number in 0..<300 {
                let key = Key(unchecked: Array("key/\(number)".utf8))
                let value: [UInt8]? =
                    number % 7 == 0 ? nil : [UInt8](repeating: UInt8(number & 0xFF), count: number * 3)
                storage.put(key.partition, key, record(key, value, UInt64(number + 1)), replacing: nil)
            }
            for index in 0..<Self.partitions {
                var state = PartitionState.empty
                state.membership = Membership(initial: [NodeID(1), NodeID(2), NodeID(UInt32(index + 3))])
                state.promised = Ballot(counter: UInt64(index + 5), node: NodeID(2))
                storage.save(PartitionID(UInt16(index)), state)
            }
            storage.saveNodeMetadata("note", Array("who I am".utf8))
            storage.commit()
        }
    }

    private func content(_ subject: TestedBackend, _ directory: TestDirectory) throws -> Content {
        try withStorage(subject, directory) { storage, dataDirectory in
            var content = Content(
                identity: dataDirectory.identity, position: storage.durablePosition,
                note: try storage.nodeMetadata("note"), states: [],
                digests: [], records: [:])
            for index in 0..<Self.partitions {
                let partition = PartitionID(UInt16(index))
                content.states.append(storage.state(of: partition))
                content.digests.append(storage.digest(of: partition))
                for entry in try storage.scan(ScanRequest(partition: partition, limit: 10_000)).entries {
                    content.records[entry.key] = entry.record
                }
            }
            return content
        }
    }

    private func convert(
        _ source: StorageConversion.Place, _ target: StorageConversion.Place
    ) throws -> StorageConversion.Summary {
        try StorageConversion(
            from: source, to: target, partitions: Self.partitions, disk: SystemDisk(),
            limits: FlushJob.Limits(operations: 20, bytes: 8 << 10)
        ).run(nodeMetadataNames: { _ in ["note", "absent"] }, report: { _ in })
    }

    @Test("all data is converted between any two backends", arguments: pairs)
    func carriedOver(from: TestedBackend, to: TestedBackend) throws {
        let (old, new) = (try TestDirectory(), try TestDirectory())
        try fill(from, old)
        let before = try content(from, old)
        #expect(before.records.count == 300)
        let summary = try convert(place(from, old), place(to, new))
        #expect(summary.records == 300)
        #expect(!summary.wasResumed)
        #expect(try content(to, new) == before)
        #expect(code { _ = try DataDirectory(path: old.path, backendType: from.factory.type) } == .foreign)
        #expect(code { _ = try convert(place(from, old), place(to, new)) } == .foreign)
    }

    @Test("a conversion interrupted after any batch resumes on the next call", arguments: TestedBackend.durable)
    func interrupted(to: TestedBackend) throws {
        let from = try #require(TestedBackend.durable.first { $0.factory.type != to.factory.type })
        let (old, new) = (try TestDirectory(), try TestDirectory())
        try fill(from, old)
        let before = try content(from, old)
        var failures = 0
        while true {
            do {
                // The final steps alone take four batches: the last progress note, the metadata, the checkpoint, and
                // the note's removal.
                let summary = try convert(place(from, old), place(to, new, after: 5))
                #expect(summary.wasResumed)
                break
            } catch let error as StorageError where error.code == .io {
                failures += 1
                try #require(failures < 200, "it never comes to an end")
                // Until the conversion has finished, the old directory belongs to the node.
                try DataDirectory(path: old.path, backendType: from.factory.type).release()
                #expect(code { _ = try DataDirectory(path: new.path, backendType: to.factory.type) } == .foreign)
            }
        }
        #expect(failures > 2)
        #expect(try content(to, new) == before)
    }

    @Test("data that changed after an interruption is not mixed with what was copied before")
    func changedMeanwhile() throws {
        let (from, to) = (try #require(TestedBackend.durable.first), try #require(TestedBackend.durable.last))
        let (old, new) = (try TestDirectory(), try TestDirectory())
        try fill(from, old)
        #expect(throws: StorageError.self) { try convert(place(from, old), place(to, new, after: 2)) }
        try withStorage(from, old) { storage, _ in
            let key = Key(unchecked: Array("later".utf8))
            storage.put(key.partition, key, record(key, [1], 1_000), replacing: nil)
            storage.commit()
        }
        #expect(code { _ = try convert(place(from, old), place(to, new)) } == .foreign)
        let empty = try TestDirectory()
        #expect(try convert(place(from, old), place(to, empty)).records == 301)
    }

    @Test(
        "a corrupt record stops the conversion, and the node keeps its old directory",
        arguments: TestedBackend.durable)
    func corruption(from: TestedBackend) throws {
        let to = try #require(TestedBackend.durable.first { $0.factory.type != from.factory.type })
        let (old, new) = (try TestDirectory(), try TestDirectory())
        let key = Key(unchecked: Array("fragile".utf8))
        let value = Array("a value that occurs once \(UUID())".utf8)
        try withStorage(from, old) { storage, _ in
            storage.put(key.partition, key, record(key, value), replacing: nil)
            storage.commit()
        }
        try flipBit(in: old.path, key, value)
        #expect(code { _ = try convert(place(from, old), place(to, new)) } == .damaged)
        try DataDirectory(path: old.path, backendType: from.factory.type).release()
    }

    @Test("a directory that is in use, foreign or a non-empty target is rejected")
    func rejections() throws {
        let (from, to) = (try #require(TestedBackend.durable.first), try #require(TestedBackend.durable.last))
        let (old, new, other) = (try TestDirectory(), try TestDirectory(), try TestDirectory())
        #expect(code { _ = try convert(place(from, old), place(to, new)) } == .foreign)
        try fill(from, old)
        let inUse = try DataDirectory(path: old.path, backendType: from.factory.type)
        #expect(code { _ = try convert(place(from, old), place(to, new)) } == .inUse)
        inUse.release()
        try Data("x".utf8).write(to: URL(fileURLWithPath: other.path + "/letter.txt"))
        #expect(code { _ = try convert(place(from, old), place(to, other)) } == .foreign)
        #expect(try convert(place(from, old), place(to, new)).records == 300)
    }
}
