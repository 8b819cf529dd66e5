/// The root record of a Redis database. A Redis database contains the numbered databases that SELECT chooses from. The
/// root maps each numbered database to a space, the key range that holds its keys, so that FLUSHDB and SWAPDB need only
/// one write.
struct Root: Hashable {
    var spaceIDs = (0..<UInt64(CommandLimits.databaseCount)).map { $0 }
    /// The generation in the keys of scripts. SCRIPT FLUSH changes it.
    var scriptGeneration: UInt64 = 0
    /// The `notify-keyspace-events` setting. It is stored only if it is not empty.
    var eventClasses: EventClasses = []

    init() {}

    /// Decodes the root.
    /// - Parameter encoded: the root's record, which is `nil` until the root first changes.
    init(encoded: Bytes?) throws {
        guard let encoded else { return }
        var reader = try Envelope.open(encoded, as: .root)
        spaceIDs = try reader.list { try $0.varint() }
        scriptGeneration = try reader.varint()
        if reader.remaining > 0 {
            eventClasses = EventClasses(rawValue: UInt16(truncatingIfNeeded: try reader.varint()))
        }
        guard spaceIDs.count == CommandLimits.databaseCount else { throw MalformedBytes() }
    }

    var encoded: Bytes {
        var bytes = Envelope.header(.root)
        bytes.appendCount(spaceIDs.count)
        for space in spaceIDs { bytes.appendVarint(space) }
        bytes.appendVarint(scriptGeneration)
        if !eventClasses.isEmpty { bytes.appendVarint(UInt64(eventClasses.rawValue)) }
        return bytes
    }
}
