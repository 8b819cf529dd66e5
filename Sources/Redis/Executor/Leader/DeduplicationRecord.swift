import KVProtocols
import KVRedisCommands

/// The batch number and the responses of a listener's last batch that wrote data. The record is committed with the
/// batch's writes, so the next leader can respond to a resent batch without running it again.
struct DeduplicationRecord {
    private static let lifetimeMilliseconds: UInt64 = 24 * 3_600_000
    /// The space reserved for the header within the node's value limit.
    private static let headerBytes = 64

    private let keyspace: Keyspace
    private let listenerID: UInt64
    /// The number of the recorded batch; 0 if there is no record.
    private(set) var batchNumber: UInt64 = 0
    private var partCount = 0

    /// Reads the record of the listener with the ID `listenerID`.
    /// - Throws: `MalformedBytes`, or a read error.
    init(of listenerID: UInt64, in keyspace: Keyspace) throws {
        self.keyspace = keyspace
        self.listenerID = listenerID
        guard let first = try read(part: 0) else { return }
        batchNumber = first.number
        partCount = first.parts
    }

    /// Whether `batch` was resent so late that the record of its earlier attempt may have expired, according to this
    /// leader's clock.
    static func mayHaveExpired(_ batch: Batch, now: UInt64) -> Bool {
        batch.mode == .resent && now >= batch.sentAt + lifetimeMilliseconds / 2
    }

    func responses() throws -> Bytes {
        var responses = Bytes()
        for index in 0..<partCount {
            guard var part = try read(part: index), part.number == batchNumber else { throw MalformedBytes() }
            responses += try part.reader.take(part.reader.remaining)
        }
        return responses
    }

    func save(_ responses: Bytes, of batch: Batch) throws {
        let partBytes = max(min(keyspace.records.limits.valueBytes, 1 << 20), 4_096) - Self.headerBytes
        let count = max(1, (responses.count + partBytes - 1) / partBytes)
        let expiresAt = max(keyspace.records.now, batch.sentAt) + Self.lifetimeMilliseconds
        for index in 0..<count {
            var bytes = Envelope.header(.deduplication)
            bytes.appendVarint(batch.number)
            bytes.appendCount(count)
            bytes += responses[(index * partBytes)...].prefix(partBytes)
            let key = keyspace.layout.deduplicationKey(listenerID: listenerID, part: index)
            try keyspace.records.put(key, RecordSet.Value(bytes, expiresAt: expiresAt))
        }
        for index in stride(from: count, to: min(partCount, 4_096), by: 1) {
            try keyspace.records.put(keyspace.layout.deduplicationKey(listenerID: listenerID, part: index), nil)
        }
    }

    /// Reads one part of the record. Returns the batch's `number`, the total number of `parts`, and a reader of the
    /// responses in this part.
    private func read(part: Int) throws -> (number: UInt64, parts: Int, reader: ByteReader)? {
        guard
            let stored = try keyspace.records.get(keyspace.layout.deduplicationKey(listenerID: listenerID, part: part))
        else {
            return nil
        }
        var reader = try Envelope.open(stored.bytes, as: .deduplication)
        return (try reader.varint(), try reader.count(), reader)
    }
}
