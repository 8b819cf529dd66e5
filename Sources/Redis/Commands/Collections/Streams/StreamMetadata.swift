import KVProtocols

extension ClusterLevel {
    /// The first level at which a stream may have counters and consumer groups.
    static let consumerGroups: Int = 9
}

/// The part of a stream's head that is not in its trees.
///
/// At cluster level 8 it is the last ID. The extended form continues with the largest deleted ID, the number of added
/// entries, the last number, and the list of destroyed groups (varints). Both formats are permanent.
struct StreamMetadata {
    /// It survives the removal of its entry, so that IDs never repeat.
    var lastID: StreamID = .min
    /// Only XDEL raises it, not trimming.
    var maxDeletedID: StreamID = .min
    /// XSETID can set any value, so arithmetic on it must wrap.
    var entriesAdded: Int64 = 0
    /// Groups and consumers are numbered from 1, and numbers are not reused.
    var lastNumber: Int = 0
    /// The numbers of destroyed groups whose items have not all been removed yet.
    var destroyedGroups: [Int] = []
    var isExtended: Bool = false

    var stored: Bytes {
        var bytes: Bytes = lastID.stored
        guard isExtended else { return bytes }
        bytes += maxDeletedID.stored
        bytes.appendVarint(UInt64(bitPattern: entriesAdded))
        bytes.appendCount(lastNumber)
        bytes.appendCount(destroyedGroups.count)
        for number in destroyedGroups { bytes.appendCount(number) }
        return bytes
    }
}

extension StreamMetadata {
    /// - Parameter count: the stream's length. The short form has no history, so its counters start from here.
    /// - Throws: `MalformedBytes`.
    init(_ reader: inout ByteReader, count: Int) throws {
        self.init(lastID: try StreamID(&reader), entriesAdded: Int64(count), isExtended: reader.remaining > 0)
        guard isExtended else { return }
        maxDeletedID = try StreamID(&reader)
        entriesAdded = Int64(bitPattern: try reader.varint())
        lastNumber = try reader.count()
        destroyedGroups = try reader.list { try $0.count() }
    }
}

extension StreamID {
    /// - Throws: `MalformedBytes`.
    init(_ reader: inout ByteReader) throws {
        self.init(milliseconds: try reader.fixed(), sequence: try reader.fixed())
    }
}
