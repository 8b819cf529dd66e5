/// The record that maps the numbered databases to spaces, so that FLUSHDB and SWAPDB are one write.
struct Root: Hashable {
    var spaces = (0..<UInt64(CommandLimits.databases)).map { $0 }
    /// The generation in the keys of scripts. SCRIPT FLUSH changes it.
    var scriptGeneration: UInt64 = 0
    /// The `notify-keyspace-events` setting. It is stored only if it is not empty, which needs
    /// `ClusterLevel.keyspaceNotifications`.
    var eventClasses: EventClasses = []

    init() {}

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
