import KVProtocols

/// Turns the records that the store has deleted on expiry into `expired` events.
package struct ExpiryEvents {
    /// The key prefix of each numbered database.
    private let databasePrefixes: [Bytes]
    /// The enabled kinds of notification channels: `keyspace`, `keyevent` or both.
    private let channels: EventClasses

    /// Returns `nil` if `expired` events are disabled, or the Redis database is being restored.
    /// - Parameter stored: the value of the Redis database's `Root` record, which holds the event settings.
    package init?(root stored: Bytes?, layout: KeyLayout) {
        guard let root = try? Root(encoded: stored.flatMap(WriteSetMarker.init(encoded:))?.visibleRoot ?? stored),
            root.eventClasses.contains(.expired), !root.eventClasses.channels.isEmpty
        else { return nil }
        databasePrefixes = root.spaceIDs.map(layout.spacePrefix)
        channels = root.eventClasses.channels
    }

    /// Returns the event for an expired record; `nil` for an internal record, and for a key of a flushed database.
    /// - Parameter value: the first bytes of the record's value. If the stored key is truncated, these bytes contain
    ///   the full key.
    package func event(for storedKey: Key, value: Bytes) -> Publication? {
        guard let database = databasePrefixes.firstIndex(where: storedKey.hasPrefix),
            let key = KeyLayout.unescaped(storedKey.bytes[databasePrefixes[database].count...])
                ?? (try? Entry.fullKey(in: value))
        else { return nil }
        return .event("expired", key: key, database: database, channels: channels)
    }
}
