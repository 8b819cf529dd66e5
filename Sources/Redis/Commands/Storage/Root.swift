/// The root record of a database. It maps each numbered database to a space, the key range that holds its keys, so that
/// FLUSHDB and SWAPDB need only one write.
struct Root: Hashable {
    var spaces = (0..<UInt64(CommandLimits.databases)).map { $0 }
    /// The generation in the keys of scripts. SCRIPT FLUSH changes it.
    var scriptGeneration: UInt64 = 0
    /// The `notify-keyspace-events` setting. It is stored only if it is not empty. Storing it requires
    /// `ClusterLevel.keyspaceNotifications`.
    var eventClasses: EventClasses = []

    init() {}

    /// Decodes the root.
    /// - Parameter stored: the root's record, which is `nil` until the root first changes.
    init(stored: Bytes?) throws {
        guard let stored else { return }
        var reader = try Envelope.open(stored, as: .root)
        spaces = try reader.list { try $0.varint() }
        scriptGeneration = try reader.varint()
        if reader.remaining > 0 {
            eventClasses = EventClasses(rawValue: UInt16(truncatingIfNeeded: try reader.varint()))
        }
        guard spaces.count == CommandLimits.databases else { throw MalformedBytes() }
    }

    var stored: Bytes {
        var bytes = Envelope.header(.root)
        bytes.appendCount(spaces.count)
        for space in spaces { bytes.appendVarint(space) }
        bytes.appendVarint(scriptGeneration)
        if !eventClasses.isEmpty { bytes.appendVarint(UInt64(eventClasses.rawValue)) }
        return bytes
    }
}
