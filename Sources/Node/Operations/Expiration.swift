import KVProtocols

/// A record that its leader has replaced with a tombstone because it expired. The tombstone is committed.
package struct Expiration: Hashable, Sendable {
    /// The memory limit for a queue of expirations. Further expirations are dropped.
    package static let maximumQueueBytes: Int = 32 << 20
    private static let longKeyBytes: Int = 256
    private static let maximumValuePrefixBytes: Int = 65 << 10

    package let key: Key
    /// The expiry time, in milliseconds since 1970.
    package let expiresAt: UInt64
    /// The start of the value if the key is long, and otherwise empty. An application whose own key is too long for a
    /// `Key` may store the remainder at the start of the value.
    package let valuePrefix: [UInt8]

    package init(key: Key, expiresAt: UInt64, valuePrefix: @autoclosure () -> [UInt8]?) {
        self.key = key
        self.expiresAt = expiresAt
        self.valuePrefix =
            key.bytes.count > Self.longKeyBytes ? Array((valuePrefix() ?? []).prefix(Self.maximumValuePrefixBytes)) : []
    }

    /// The approximate size of this expiration in memory.
    package var memoryBytes: Int { key.bytes.count + valuePrefix.count + 64 }
}
