import KVProtocols

/// A stream's last ID and counters. They are stored in the stream's main record (its head), outside its trees.
///
/// The stored form is the last ID, the largest deleted ID, the number of added entries, `lastAllocatedNumber`, and the
/// list of destroyed groups (varints). A stream that was last written at cluster level 8 has only the last ID.
struct StreamMetadata {
    /// The last generated ID. It is kept when its entry is removed, so that IDs never repeat.
    var lastID: StreamID = .min
    /// The largest ID that XDEL has removed. Trimming does not raise it.
    var maxDeletedID: StreamID = .min
    /// The number of entries ever added. XSETID can set any value, so arithmetic on this counter must wrap.
    var entriesAdded: Int64 = 0
    /// The last number assigned to a group or consumer. Numbers start at 1, and are not reused.
    var lastAllocatedNumber: Int = 0
    /// The numbers of destroyed groups whose items have not all been removed yet.
    var destroyedGroups: [Int] = []

    var stored: Bytes {
        var bytes: Bytes = lastID.stored + maxDeletedID.stored
        bytes.appendVarint(UInt64(bitPattern: entriesAdded))
        bytes.appendCount(lastAllocatedNumber)
        bytes.appendCount(destroyedGroups.count)
        for number in destroyedGroups { bytes.appendCount(number) }
        return bytes
    }
}

extension StreamMetadata {
    /// Decodes either stored form.
    /// - Parameter count: the stream's length. The short form has no counters, so `entriesAdded` starts at this value.
    /// - Throws: `MalformedBytes`.
    init(_ reader: inout ByteReader, count: Int) throws {
        self.init(lastID: try StreamID(&reader), entriesAdded: Int64(count))
        guard reader.remaining > 0 else { return }
        maxDeletedID = try StreamID(&reader)
        entriesAdded = Int64(bitPattern: try reader.varint())
        lastAllocatedNumber = try reader.count()
        destroyedGroups = try reader.list { try $0.count() }
    }
}

extension StreamID {
    /// Reads an ID in its stored form.
    /// - Throws: `MalformedBytes`.
    init(_ reader: inout ByteReader) throws {
        self.init(milliseconds: try reader.fixed64(), sequence: try reader.fixed64())
    }
}
