import KVProtocols

/// One change in the journal. In a frame, each entry is encoded little-endian and starts with its kind:
///
///     put    1  u16 partition  u16 key length  key  record header (38 bytes)  value
///     purge  2  u16 partition  u16 key length  key
///     state  3  u16 partition  u32 length  state
///     wipe   4  u16 partition
///     node   5  u8 name length  name  u32 length or 0xFFFFFFFF for none  bytes
///     register  6  u16 partition  u32 length  register
///
/// A purge removes a key's record without leaving a tombstone, and a wipe removes all records and metadata of a
/// partition. The kind "node" sets or removes an entry of the node's metadata. The kind "register" is a partition's
/// transaction record.
enum JournalEntry {
    case put(PartitionID, Key, Record)
    case purge(PartitionID, Key)
    case state(PartitionID, PartitionState)
    case wipe(PartitionID)
    case nodeMetadata(String, [UInt8]?)
    case register(PartitionID, Register)

    fileprivate enum Kind {
        static let put: UInt8 = 1
        static let purge: UInt8 = 2
        static let state: UInt8 = 3
        static let wipe: UInt8 = 4
        static let nodeMetadata: UInt8 = 5
        static let register: UInt8 = 6
        static let noValueLength = UInt32.max
    }

    /// Reads the next entry of a frame's payload; `nil` if the bytes are not a valid entry.
    init?(_ reader: inout ByteReader) {
        guard let kind = reader.readInteger(UInt8.self) else { return nil }
        if kind == Kind.nodeMetadata {
            guard let entry = JournalEntry.decodeNodeMetadata(&reader) else { return nil }
            self = entry
            return
        }
        guard let partition = reader.readInteger(UInt16.self).map({ PartitionID($0) }) else { return nil }
        switch kind {
        case Kind.put:
            guard let key = JournalEntry.decodeKey(&reader), let bytes = reader.readBytes(RecordHeader.length),
                let header = RecordHeader(bytes), let value = reader.readBytes(header.valueLength)
            else { return nil }
            self = .put(partition, key, header.record(value: Array(value)))
        case Kind.purge:
            guard let key = JournalEntry.decodeKey(&reader) else { return nil }
            self = .purge(partition, key)
        case Kind.state:
            guard let length = reader.readInteger(UInt32.self), let bytes = reader.readBytes(Int(length)),
                let state = PartitionStateCodec.decode(bytes)
            else { return nil }
            self = .state(partition, state)
        case Kind.wipe:
            self = .wipe(partition)
        case Kind.register:
            guard let length = reader.readInteger(UInt32.self), let bytes = reader.readBytes(Int(length)),
                let register = RegisterCodec.decode(bytes)
            else { return nil }
            self = .register(partition, register)
        default:
            return nil
        }
    }

    /// The partition that the entry changes, if any.
    var partition: PartitionID? {
        switch self {
        case .put(let partition, _, _), .purge(let partition, _), .state(let partition, _), .wipe(let partition),
            .register(let partition, _):
            partition
        case .nodeMetadata: nil
        }
    }

    private static func decodeKey(_ reader: inout ByteReader) -> Key? {
        guard let length = reader.readInteger(UInt16.self), (1...Key.maximumLength).contains(Int(length)),
            let bytes = reader.readBytes(Int(length))
        else { return nil }
        return Key(unchecked: Array(bytes))
    }

    private static func decodeNodeMetadata(_ reader: inout ByteReader) -> JournalEntry? {
        guard let nameLength = reader.readInteger(UInt8.self), let name = reader.readBytes(Int(nameLength)),
            let length = reader.readInteger(UInt32.self)
        else { return nil }
        let text = String(decoding: name, as: UTF8.self)
        if length == Kind.noValueLength { return .nodeMetadata(text, nil) }
        guard let bytes = reader.readBytes(Int(length)) else { return nil }
        return .nodeMetadata(text, Array(bytes))
    }
}

extension JournalFrame {
    /// Appends a put. Like every `append`, it returns the entry's size in bytes. O(size).
    func append(put partition: PartitionID, _ key: Key, _ record: Record) -> Int {
        let valueLength = record.value?.count ?? 0
        let length = 5 + key.bytes.count + RecordHeader.length + valueLength
        FixedWriter.fill(appendEntry(length: length)) { writer in
            writer.writeInteger(JournalEntry.Kind.put)
            writer.writeInteger(partition.rawValue)
            writer.writeInteger(UInt16(key.bytes.count))
            writer.writeBytes(key.bytes)
            writer.writeHeader(RecordHeader(record))
            if let value = record.value { writer.writeBytes(value) }
        }
        return length
    }

    func append(purge partition: PartitionID, _ key: Key) -> Int {
        let length = 5 + key.bytes.count
        FixedWriter.fill(appendEntry(length: length)) { writer in
            writer.writeInteger(JournalEntry.Kind.purge)
            writer.writeInteger(partition.rawValue)
            writer.writeInteger(UInt16(key.bytes.count))
            writer.writeBytes(key.bytes)
        }
        return length
    }

    func append(state: PartitionState, of partition: PartitionID) -> Int {
        let bytes: [UInt8] = PartitionStateCodec.encode(state)
        return append(JournalEntry.Kind.state, partition, length: bytes.count) { $0.writeBytes(bytes) }
    }

    func append(register: Register, of partition: PartitionID) -> Int {
        append(JournalEntry.Kind.register, partition, length: RegisterCodec.encodedLength(of: register)) {
            RegisterCodec.encode(register, into: &$0)
        }
    }

    private func append(_ kind: UInt8, _ partition: PartitionID, length: Int, _ content: (inout FixedWriter) -> Void)
        -> Int
    {
        FixedWriter.fill(appendEntry(length: 7 + length)) { writer in
            writer.writeInteger(kind)
            writer.writeInteger(partition.rawValue)
            writer.writeInteger(UInt32(length))
            content(&writer)
        }
        return 7 + length
    }

    func append(wipe partition: PartitionID) -> Int {
        FixedWriter.fill(appendEntry(length: 3)) { writer in
            writer.writeInteger(JournalEntry.Kind.wipe)
            writer.writeInteger(partition.rawValue)
        }
        return 3
    }

    func append(nodeMetadata name: String, _ bytes: [UInt8]?) -> Int {
        let nameBytes = Array(name.utf8)
        let length = 6 + nameBytes.count + (bytes?.count ?? 0)
        FixedWriter.fill(appendEntry(length: length)) { writer in
            writer.writeInteger(JournalEntry.Kind.nodeMetadata)
            writer.writeInteger(UInt8(nameBytes.count))
            writer.writeBytes(nameBytes)
            writer.writeInteger(bytes.map { UInt32($0.count) } ?? JournalEntry.Kind.noValueLength)
            if let bytes { writer.writeBytes(bytes) }
        }
        return length
    }
}
