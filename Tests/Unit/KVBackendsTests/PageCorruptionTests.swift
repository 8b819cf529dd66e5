import Foundation
import KVConformance
import KVProtocols
import KVTestSupport
import Testing

@testable import KVStorage

/// Bit flips in the files of backends that have their own pages: in keys, in the tree above them, and in free lists. No
/// record checksum detects these.
@Suite struct PageCorruptionTests {
    private static let partitions = 4
    private static let flips = 80

    /// The content that was written to a directory, and the parts of it that are known to be in doubt.
    private struct Content {
        let keys: [Key]
        var records: [Key: Record] = [:]
        /// Partitions that are compared with the other replicas before this replica serves them.
        var doubtful: Set<PartitionID> = []

        /// A third of the keys keep their values, so that the backend has both old and new pages.
        mutating func write(_ round: UInt64, into storage: NodeStorage) {
            for (index, key) in keys.enumerated() where records[key] == nil || UInt64(index) % 3 != round % 3 {
                let new = record(
                    key, [UInt8](repeating: UInt8(round), count: 30 + (index * 7 + Int(round)) % 90), round)
                storage.put(key.partition(of: partitions), key, new, replacing: records[key]?.version)
                records[key] = new
            }
        }

        /// The keys whose record is missing or differs from the one written, without any error.
        mutating func silentlyWrong(in storage: NodeStorage) -> [Key] {
            doubtful.formUnion(storage.inconsistentPartitions)
            return keys.filter { key in
                let partition = key.partition(of: partitions)
                if doubtful.contains(partition) { return false }
                do {
                    return try storage.read(partition, key) != records[key]
                } catch {
                    // Another replica has to supply this record.
                    return false
                }
            }
        }

        /// Forgets the unreadable keys, which another replica would repair.
        mutating func forgetUnreadable(in storage: NodeStorage) {
            for key in keys {
                do { _ = try storage.read(key.partition(of: partitions), key) } catch {
                    doubtful.insert(key.partition(of: partitions))
                }
            }
        }
    }

    private func open(_ subject: TestedBackend, _ path: String) throws -> NodeStorage {
        let directory = try DataDirectory(path: path, backendType: subject.factory.type)
        let backend = try subject.factory.open(BackendContext(path: path, partitions: Self.partitions))
        return try NodeStorage(
            directory: directory, backend: backend, partitions: Self.partitions,
            settings: NodeStorage.Settings(seed: 1, segmentBytes: 1 << 20), notify: { _ in })
    }

    @Test(arguments: TestedBackend.builtIn.filter { ["lmdb", "sqlite"].contains($0.factory.type) })
    func `a flipped bit never silently hides a record or revives an old one`(_ subject: TestedBackend)
        throws
    {
        let directory = try TestDirectory()
        var content = Content(keys: try (0..<600).map { try Key("{\($0 % 9)}key-\($0)") })
        for round in 1...4 as ClosedRange<UInt64> {
            let storage = try open(subject, directory.path)
            content.write(round, into: storage)
            try storage.stop()
        }
        let file = try #require(directory.files.first { $0.hasSuffix("data.mdb") || $0.hasSuffix("kv.sqlite3") })
        let bytes = try Data(contentsOf: URL(fileURLWithPath: file))
        let used = bytes.indices.filter { bytes[$0] != 0 }
        // Pages begin with their structural data.
        let heads = used.filter { $0 % 4_096 < 256 }
        var rejected = 0
        for number in 0..<Self.flips {
            let copy = try TestDirectory()
            try FileManager.default.removeItem(atPath: copy.path)
            try FileManager.default.copyItem(atPath: directory.path, toPath: copy.path)
            let places = number % 2 == 0 ? used : heads
            let place = places[(number * 7_919 + 101) % places.count]
            var corrupt = bytes
            corrupt[place] ^= 1 << UInt8(number % 8)
            try corrupt.write(to: URL(fileURLWithPath: "\(copy.path)/\((file as NSString).lastPathComponent)"))
            if try !isNoticed(content, subject, copy.path, "bit \(number % 8) of byte \(place)") { rejected += 1 }
        }
        #expect(rejected > 0 && rejected < Self.flips)
    }

    /// Opens the directory and continues writing, because corruption may spread.
    /// - Returns: `false` if the directory is rejected.
    private func isNoticed(_ content: Content, _ subject: TestedBackend, _ path: String, _ place: String) throws -> Bool
    {
        var content = content
        do {
            for round in 5...7 as ClosedRange<UInt64> {
                let storage = try open(subject, path)
                #expect(content.silentlyWrong(in: storage) == [], "\(place), round \(round)")
                content.forgetUnreadable(in: storage)
                content.write(round, into: storage)
                try storage.stop()
            }
            return true
        } catch let error as StorageError {
            #expect([.damaged, .foreign, .io, .poisoned].contains(error.code), "\(place): \(error)")
            return false
        }
    }
}
