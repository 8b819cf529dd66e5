import KVProtocols

/// Stores transaction records in the backend's metadata. A metadata value is limited to 1 MiB, so a transaction record
/// is split into parts. The first part begins with the total length (u32).
///
/// A crash may leave a mix of parts from two transaction records. That is harmless, because the journal keeps the newer
/// record until the flush is complete.
enum BackendRegister {
    private static let partBytes = 512 << 10
    /// An upper bound for the number of parts. It is never exceeded, because a transaction record holds transactions of
    /// at most `MachineSettings.maximumTransactionBytes` in total, plus one more transaction, plus their keys.
    private static let maximumParts = 256

    static func partName(_ part: Int) -> String { part == 0 ? "register" : "register_\(part)" }

    /// The number of parts of a transaction record with this encoded length.
    static func partCount(forLength length: Int) -> Int { max(1, (length + partBytes - 1) / partBytes) }

    /// Returns the operations that store a transaction record. They also delete any surplus parts of the previous
    /// record, which has `previousPartCount` parts.
    static func operations(_ partition: PartitionID, _ register: Register, previousPartCount: Int) -> [StorageOperation]
    {
        let bytes = RegisterCodec.encode(register)
        let count = partCount(forLength: bytes.count)
        return (0..<max(count, previousPartCount)).map { part in
            guard part < count else { return .metadata(.partition(partition), partName(part), nil) }
            var writer = ByteWriter()
            if part == 0 { writer.writeInteger(UInt32(bytes.count)) }
            writer.writeBytes(Array(bytes[part * partBytes..<min(bytes.count, (part + 1) * partBytes)]))
            return .metadata(.partition(partition), partName(part), writer.bytes)
        }
    }

    /// Reads the names and values of all parts of a partition's transaction record; empty if there is none.
    /// - Throws: `.damaged`, and the errors of the backend's `metadata`.
    static func readParts(
        _ backend: any StorageBackend, _ partition: PartitionID
    ) throws(StorageError) -> [(name: String, bytes: [UInt8])] {
        guard let firstPart = try backend.metadata(.partition(partition), partName(0)) else { return [] }
        let length = firstPart.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return reader.readInteger(UInt32.self).map { Int($0) }
        }
        guard let length, length <= maximumParts * partBytes else { throw corruptionError(partition) }
        var parts = [(name: partName(0), bytes: firstPart)]
        for part in 1..<max(1, Self.partCount(forLength: length)) {
            guard let bytes = try backend.metadata(.partition(partition), partName(part)) else {
                throw corruptionError(partition)
            }
            parts.append((partName(part), bytes))
        }
        guard parts.reduce(-4, { $0 + $1.bytes.count }) == length else { throw corruptionError(partition) }
        return parts
    }

    /// Reads and decodes the transaction record, and returns it with its number of parts. Returns `nil` if there is
    /// none.
    /// - Throws: the same errors as `readParts`.
    static func readRegister(
        _ backend: any StorageBackend, _ partition: PartitionID
    ) throws(StorageError) -> (register: Register, parts: Int)? {
        let parts = try readParts(backend, partition)
        guard !parts.isEmpty else { return nil }
        let encoded = Array(parts.map(\.bytes).joined().dropFirst(4))
        guard let register = encoded.withUnsafeBytes({ RegisterCodec.decode($0) }) else {
            throw corruptionError(partition)
        }
        return (register, parts.count)
    }

    static func corruptionError(_ partition: PartitionID) -> StorageError {
        StorageError(.damaged, "the transaction record of partition \(partition) is unreadable")
    }
}
