import KVProtocols

/// The encoding of a partition's transaction record (`Register`) in the journal and in the backend, little-endian: u8
/// format (1), version, list of entries. Each list starts with a u32 count.
///
/// An entry describes one transaction. It has a list of expectations (u16 key length, key, version) and a list of
/// writes (u16 key length, key, record header, value). A version is u64 ballot counter, u32 ballot node, u64 sequence.
enum RegisterCodec {
    private static let format: UInt8 = 1
    /// The minimum encoded size of an expectation or a write.
    private static let minimumElementBytes = 23

    static func encode(_ register: Register) -> [UInt8] {
        FixedWriter.makeBytes(encodedLength(of: register)) { encode(register, into: &$0) }
    }

    static func encode(_ register: Register, into writer: inout FixedWriter) {
        writer.writeInteger(format)
        encodeVersion(register.version, into: &writer)
        writer.writeInteger(UInt32(register.entries.count))
        for entry in register.entries {
            writer.writeInteger(UInt32(entry.expected.count))
            for expectation in entry.expected {
                encodeKey(expectation.key, into: &writer)
                encodeVersion(expectation.version, into: &writer)
            }
            writer.writeInteger(UInt32(entry.writes.count))
            for write in entry.writes {
                encodeKey(write.key, into: &writer)
                writer.writeHeader(RecordHeader(write.record))
                if let value = write.record.value { writer.writeBytes(value) }
            }
        }
    }

    /// The length in bytes. The format, the version and the number of entries take the first 25.
    static func encodedLength(of register: Register) -> Int {
        register.entries.reduce(25) { $0 + encodedEntryLength(of: $1) }
    }

    /// The length in bytes. The two list counts take 8, a key's length takes 2, and an expectation's version 20.
    private static func encodedEntryLength(of entry: Register.Entry) -> Int {
        let expected = entry.expected.reduce(8) { $0 + 22 + $1.key.bytes.count }
        return entry.writes.reduce(expected) {
            $0 + 2 + $1.key.bytes.count + RecordHeader.length + ($1.record.value?.count ?? 0)
        }
    }

    /// Decodes a transaction record. Returns `nil` if the bytes are not exactly one transaction record, or if one of
    /// its writes does not match its checksum.
    static func decode(_ bytes: UnsafeRawBufferPointer) -> Register? {
        var reader = ByteReader(bytes)
        guard reader.readInteger(UInt8.self) == format, let version = decodeVersion(&reader),
            let entries = decodeList(&reader, minElementBytes: 8, decodeEntry), reader.isAtEnd
        else { return nil }
        return Register(version: version, entries: entries)
    }

    private static func decodeEntry(_ reader: inout ByteReader) -> Register.Entry? {
        guard let expected = decodeList(&reader, minElementBytes: minimumElementBytes, decodeExpectation),
            let writes = decodeList(&reader, minElementBytes: minimumElementBytes, decodeWrite)
        else { return nil }
        return Register.Entry(expected: expected, writes: writes)
    }

    private static func decodeExpectation(_ reader: inout ByteReader) -> Register.Expectation? {
        guard let key = decodeKey(&reader), let version = decodeVersion(&reader) else { return nil }
        return Register.Expectation(key: key, version: version)
    }

    private static func decodeWrite(_ reader: inout ByteReader) -> KeyRecord? {
        guard let key = decodeKey(&reader), let bytes = reader.readBytes(RecordHeader.length),
            let header = RecordHeader(bytes),
            let value = reader.readBytes(header.valueLength),
            let record = header.verifiedRecord(of: key, value: value)
        else { return nil }
        return KeyRecord(key: key, record: record)
    }

    /// Decodes a u32 count and that many elements.
    /// - Parameter length: the minimum size of an element, so that a count cannot allocate more memory than the
    ///   remaining bytes justify.
    private static func decodeList<Element>(
        _ reader: inout ByteReader, minElementBytes length: Int, _ element: (inout ByteReader) -> Element?
    ) -> [Element]? {
        guard let count = reader.readInteger(UInt32.self), Int(count) <= reader.remainingBytes / length else {
            return nil
        }
        var elements: [Element] = []
        elements.reserveCapacity(Int(count))
        for _ in 0..<count {
            guard let element = element(&reader) else { return nil }
            elements.append(element)
        }
        return elements
    }

    private static func encodeKey(_ key: Key, into writer: inout FixedWriter) {
        writer.writeInteger(UInt16(key.bytes.count))
        writer.writeBytes(key.bytes)
    }

    private static func decodeKey(_ reader: inout ByteReader) -> Key? {
        guard let length = reader.readInteger(UInt16.self), 1...Key.maximumLength ~= Int(length),
            let bytes = reader.readBytes(Int(length))
        else { return nil }
        return Key(unchecked: Array(bytes))
    }

    private static func encodeVersion(_ version: Version, into writer: inout FixedWriter) {
        writer.writeInteger(version.ballot.counter)
        writer.writeInteger(version.ballot.node.rawValue)
        writer.writeInteger(version.sequence)
    }

    private static func decodeVersion(_ reader: inout ByteReader) -> Version? {
        guard let counter = reader.readInteger(UInt64.self), let node = reader.readInteger(UInt32.self),
            let sequence = reader.readInteger(UInt64.self)
        else { return nil }
        return Version(ballot: Ballot(counter: counter, node: NodeID(node)), sequence: sequence)
    }
}
