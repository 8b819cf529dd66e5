import KVProtocols

/// A record that its leader has replaced with a tombstone because it expired. The tombstone is committed.
package struct Expiration: Hashable, Sendable {
    /// The most memory that a queue of them may take. Further ones are dropped.
    package static let maximumBytes: Int = 32 << 20
    private static let longKeyBytes: Int = 256
    private static let valueBytes: Int = 65 << 10

    package let key: Key
    /// Milliseconds since 1970.
    package let expiresAt: UInt64
    /// The start of the value if the key is long, because an application may keep the rest of its own key there.
    package let value: [UInt8]

    package init(key: Key, expiresAt: UInt64, value: @autoclosure () -> [UInt8]?) {
        self.key = key
        self.expiresAt = expiresAt
        self.value = key.bytes.count > Self.longKeyBytes ? Array((value() ?? []).prefix(Self.valueBytes)) : []
    }

    /// Its approximate size in memory.
    package var bytes: Int { key.bytes.count + value.count + 64 }
}
