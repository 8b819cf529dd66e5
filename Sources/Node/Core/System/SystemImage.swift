import FoundationEssentials
import KVProtocols
import KVStorage

/// The content of the system partition, which replicates the embedded controller's state. This type also defines how
/// that content is stored in the node's metadata.
///
/// A metadata value holds at most 1 MiB, so each record is stored in parts. Successive versions of a record alternate
/// between two sets of metadata names. The header lists the current set of each record and is journaled last, so a
/// crash leaves either the old record or the new one.
struct SystemImage {
    private struct Entry: Codable {
        /// The index of the record's key in `SystemImage.keys`.
        var number: Int
        /// Which of the two alternating sets of metadata names holds the record: 0 or 1.
        var set: Int
        /// The number of parts in which the record's value is stored.
        var parts: Int
        var version: Version
        var checksum: UInt32
    }

    private struct Header: Codable {
        var state = PartitionState.empty
        /// The highest version of any record that has been stored.
        var newest = Version.zero
        var entries: [Entry] = []
    }

    /// The only keys that the partition can store, in ascending order. A record's number is the index of its key.
    static let keys = (0..<SystemRequest.maximumRecords).map { Key(unchecked: [UInt8(ascii: "a") + UInt8($0)]) }
    private static let headerName = "system"
    private static let partBytes = 512 << 10

    private var header = Header()
    private(set) var records: [Key: Record] = [:]

    var state: PartitionState { header.state }
    var highestVersion: Version { header.newest }

    init() {}

    /// Loads the image from the node's metadata.
    /// - Parameter isExpected: whether the node's map has a system partition. A missing header is then corruption,
    ///   because the replica's promises have been lost.
    /// - Throws: `.damaged`, and the backend's errors.
    init(from storage: NodeStorage, isExpected: Bool) throws(StorageError) {
        guard let bytes = try storage.nodeMetadata(Self.headerName) else {
            if isExpected { throw Self.corruptionError("its header is missing") }
            return
        }
        let body = Array(bytes.dropLast(4))
        guard Self.withChecksum(body) == bytes else { throw Self.corruptionError("checksum mismatch in its header") }
        do { header = try JSONDecoder().decode(Header.self, from: Data(body)) } catch {
            throw Self.corruptionError("\(error)")
        }
        for entry in header.entries {
            guard Self.keys.indices ~= entry.number, 0...1_024 ~= entry.parts else {
                throw Self.corruptionError("its header is invalid")
            }
            var value: [UInt8] = []
            for part in 0..<entry.parts {
                value += try storage.nodeMetadata(Self.partName(entry.number, entry.set, part)) ?? []
            }
            let record = Record(version: entry.version, value: value, expiresAt: 0, checksum: entry.checksum)
            guard record.isIntact(for: Self.keys[entry.number]) else {
                throw Self.corruptionError("checksum mismatch in record \(entry.number)")
            }
            records[Self.keys[entry.number]] = record
        }
    }

    /// Whether the format can represent the record. The controller never deletes a record or sets a TTL.
    static func canStore(_ record: Record, under key: Key) -> Bool {
        keys.contains(key) && !record.isTombstone && record.expiresAt == 0
    }

    static func metadataNames(in backend: any StorageBackend) throws(StorageError) -> [String] {
        guard try backend.metadata(.node, headerName) != nil else { return [] }
        var names = [headerName]
        for (number, set) in keys.indices.flatMap({ [($0, 0), ($0, 1)] }) {
            var part = 0
            while try backend.metadata(.node, partName(number, set, part)) != nil {
                names.append(partName(number, set, part))
                part += 1
            }
        }
        return names
    }

    mutating func save(_ state: PartitionState, in storage: NodeStorage) {
        header.state = state
        saveHeader(replacing: [], in: storage)
    }

    mutating func put(_ key: Key, _ record: Record, in storage: NodeStorage) {
        guard let number = Self.keys.firstIndex(of: key), let value = record.value else {
            preconditionFailure("SystemReplica admits only records that can be stored")
        }
        let old = header.entries.filter { $0.number == number }
        var entry = Entry(
            number: number, set: old.first?.set == 0 ? 1 : 0, parts: 0, version: record.version,
            checksum: record.checksum)
        for start in stride(from: 0, to: value.count, by: Self.partBytes) {
            storage.saveNodeMetadata(
                Self.partName(number, entry.set, entry.parts), Array(value[start...].prefix(Self.partBytes)))
            entry.parts += 1
        }
        header.entries = header.entries.filter { $0.number != number } + [entry]
        (header.newest, records[key]) = (max(header.newest, record.version), record)
        saveHeader(replacing: old, in: storage)
    }

    mutating func wipe(keeping state: PartitionState, in storage: NodeStorage) {
        let old = header.entries
        (header.state, header.entries, records) = (state, [], [:])
        saveHeader(replacing: old, in: storage)
    }

    private func saveHeader(replacing old: [Entry], in storage: NodeStorage) {
        do {
            storage.saveNodeMetadata(
                Self.headerName, Self.withChecksum(Array(try JSONEncoder.sortedKeys.encode(header))))
        } catch {
            preconditionFailure("the header consists of integers, which JSON can always encode: \(error)")
        }
        for entry in old {
            for part in 0..<entry.parts { storage.saveNodeMetadata(Self.partName(entry.number, entry.set, part), nil) }
        }
    }

    private static func partName(_ number: Int, _ set: Int, _ part: Int) -> String { "system_\(number)_\(set)_\(part)" }

    private static func withChecksum(_ body: [UInt8]) -> [UInt8] {
        body + withUnsafeBytes(of: CRC32C.checksum(body).littleEndian) { Array($0) }
    }

    private static func corruptionError(_ cause: String) -> StorageError {
        StorageError(
            .damaged,
            "this node's replica of the controller state is corrupt; restore the data directory, or "
                + StorageError.rebuildAdvice, cause: cause)
    }
}
