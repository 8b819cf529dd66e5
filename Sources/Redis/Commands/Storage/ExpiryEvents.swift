import KVProtocols

/// Turns the records that the store has deleted on expiry into `expired` events.
package struct ExpiryEvents {
    private let spaces: [Bytes]
    private let channels: EventClasses

    /// Returns `nil` if `expired` events are disabled, or the database is being restored.
    /// - Parameter stored: the value of the database's root record, which holds the event settings.
    package init?(root stored: Bytes?, layout: KeyLayout) {
        guard let root = try? Root(stored: stored.flatMap(WriteSetMarker.init(stored:))?.visibleRoot ?? stored),
            root.eventClasses.contains(.expired), !root.eventClasses.channels.isEmpty
        else { return nil }
        spaces = root.spaces.map(layout.space)
        channels = root.eventClasses.channels
    }

    /// Returns the event for an expired record; `nil` for an internal record, and for a key of a flushed database.
    /// - Parameter value: a prefix of the record's value. If the stored key is truncated, this prefix contains the full
    ///   key.
    package func event(for name: Key, value: Bytes) -> Publication? {
        guard let database = spaces.firstIndex(where: name.hasPrefix),
            let key = KeyLayout.unescaped(name.bytes[spaces[database].count...]) ?? (try? Entry.key(in: value))
        else { return nil }
        return .event("expired", key: key, database: database, channels: channels)
    }
}
