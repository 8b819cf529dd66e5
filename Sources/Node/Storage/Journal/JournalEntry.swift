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
/// transaction record, and requires cluster version 7 (`ClusterLevel.transactions`).
enum JournalEntry {
    case put(PartitionID, Key, Record)
    case purge(PartitionID, Key)
    case state(PartitionID, PartitionState)
    case wipe(PartitionID)
    case node(String, [UInt8]?)
    case register(PartitionID, Register)

    fileprivate enum Kind {
        static let put: UInt8 = 1
        static let purge: UInt8 = 2
        static let state: UInt8 = 3
        static let wipe: UInt8 = 4
        static let node: UInt8 = 5
        static let register: UInt8 = 6
        static let absent = UInt32.max
    }

    /// Reads the next entry of a frame's payload; `nil` if the bytes are not a valid entry.
    init?(_ reader: inout ByteReader) {
        guard let kind = reader.integer(UInt8.self) else { return nil }
        if kind == Kind.node {
            guard let entry = JournalEntry.node(&reader) else { return nil }
            self = entry
            return
        }
        guard let partition = reader.integer(UInt16.self).map({ PartitionID($0) }) else { return nil }
        switch kind {
        case Kind.put:
            guard let key = JournalEntry.key(&reader), let bytes = reader.bytes(RecordHeader.length),
                let header = RecordHeader(bytes), let value = reader.bytes(header.valueLength)
            else { return nil }
            self = .put(partition, key, header.record(value: Array(value)))
        case Kind.purge:
            guard let key = JournalEntry.key(&reader) else { return nil }
            self = .purge(partition, key)
        case Kind.state:
            guard let length = reader.integer(UInt32.self), let bytes = reader.bytes(Int(length)),
                let state = PartitionStateCodec.decode(bytes)
            else { return nil }
            self = .state(partition, state)
        case Kind.wipe:
            self = .wipe(partition)
        case Kind.register:
            guard let length = reader.integer(UInt32.self), let bytes = reader.bytes(Int(length)),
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
        case .node: nil
        }
    }

    private static func key(_ reader: inout ByteReader) -> Key? {
        guard let length = reader.integer(UInt16.self), (1...Key.maximumLength).contains(Int(length)),
            let bytes = reader.bytes(Int(length))
        else { return nil }
        return Key(unchecked: Array(bytes))
    }

    private static func node(_ reader: inout ByteReader) -> JournalEntry? {
        guard let nameLength = reader.integer(UInt8.self), let name = reader.bytes(Int(nameLength)),
            let length = reader.integer(UInt32.self)
        else { return nil }
        let text = String(decoding: name, as: UTF8.self)
        if length == Kind.absent { return .node(text, nil) }
        guard let bytes = reader.bytes(Int(length)) else { return nil }
        return .node(text, Array(bytes))
    }
}

extension JournalFrame {
    /// Appends a put. Like every `append`, it returns the entry's size in bytes. O(size).
    func append(put partition: PartitionID, _ key: Key, _ record: Record) -> Int {
        let valueLength = record.value?.count ?? 0
        let length = 5 + key.bytes.count + RecordHeader.length + valueLength
        FixedWriter.fill(appendEntry(length: length)) { writer in
            writer.integer(JournalEntry.Kind.put)
            writer.integer(partition.rawValue)
            writer.integer(UInt16(key.bytes.count))
            writer.bytes(key.bytes)
            writer.header(RecordHeader(record))
            if let value = record.value { writer.bytes(value) }
        }
        return length
    }

    func append(purge partition: PartitionID, _ key: Key) -> Int {
        let length = 5 + key.bytes.count
        FixedWriter.fill(appendEntry(length: length)) { writer in
            writer.integer(JournalEntry.Kind.purge)
            writer.integer(partition.rawValue)
            writer.integer(UInt16(key.bytes.count))
            writer.bytes(key.bytes)
        }
        return length
    }

    func append(state: PartitionState, of partition: PartitionID) -> Int {
        let bytes: [UInt8] = PartitionStateCodec.encode(state)
        return append(JournalEntry.Kind.state, partition, length: bytes.count) { $0.bytes(bytes) }
    }

    func append(register: Register, of partition: PartitionID) -> Int {
        append(JournalEntry.Kind.register, partition, length: RegisterCodec.length(of: register)) {
            RegisterCodec.put(register, into: &$0)
        }
    }

    private func append(_ kind: UInt8, _ partition: PartitionID, length: Int, _ content: (inout FixedWriter) -> Void)
        -> Int
    {
        FixedWriter.fill(appendEntry(length: 7 + length)) { writer in
            writer.integer(kind)
            writer.integer(partition.rawValue)
            writer.integer(UInt32(length))
            content(&writer)
        }
        return 7 + length
    }

    func append(wipe partition: PartitionID) -> Int {
        FixedWriter.fill(appendEntry(length: 3)) { writer in
            writer.integer(JournalEntry.Kind.wipe)
            writer.integer(partition.rawValue)
        }
        return 3
    }

    func append(node name: String, _ bytes: [UInt8]?) -> Int {
        let nameBytes = Array(name.utf8)
        let length = 6 + nameBytes.count + (bytes?.count ?? 0)
        FixedWriter.fill(appendEntry(length: length)) { writer in
            writer.integer(JournalEntry.Kind.node)
            writer.integer(UInt8(nameBytes.count))
            writer.bytes(nameBytes)
            writer.integer(bytes.map { UInt32($0.count) } ?? JournalEntry.Kind.absent)
            if let bytes { writer.bytes(bytes) }
        }
        return length
    }
}
