/// The maximum sizes of values that clients may write over HTTP, in bytes.
///
/// Redis listeners can have a higher limit than HTTP. A restore or import writes Redis records over HTTP, possibly
/// through a node that has no Redis listener, so the higher limit applies to every key that has the form of a Redis
/// record.
package struct ValueLimits: Hashable, Sendable {
    package static let defaults: ValueLimits = ValueLimits(ordinary: 1 << 20, redis: 8 << 20)

    /// The limit for all keys other than Redis records.
    package let ordinary: Int
    /// The limit for Redis records, which is at least `ordinary`.
    package let redis: Int

    package init(ordinary: Int, redis: Int) {
        self.ordinary = ordinary
        self.redis = max(ordinary, redis)
    }

    package func limit(for key: [UInt8]) -> Int {
        key.first == UInt8(ascii: "{") && Self.isRedisRecord(key) ? redis : ordinary
    }

    /// The highest limit of any of the keys.
    package func limit(forAnyOf keys: [Key]) -> Int {
        keys.contains { limit(for: $0.bytes) > ordinary } ? redis : ordinary
    }

    /// Whether the key starts with `{NAME}SPACE/` or `{NAME}!`, the key layouts in docs/maintainers/redis-internals.md.
    /// `SPACE` stands for the ID of a key space: 0 to 15, or 16 hexadecimal digits. The caller checks the opening
    /// brace.
    private static func isRedisRecord(_ key: [UInt8]) -> Bool {
        let name: ArraySlice<UInt8> = key.dropFirst().prefix {
            $0 &- 0x30 < 10 || $0 &- 0x61 < 26 || $0 == UInt8(ascii: "_") || $0 == UInt8(ascii: "-")
        }
        guard 1...32 ~= name.count, key[name.endIndex...].first == UInt8(ascii: "}") else { return false }
        let afterTag: ArraySlice<UInt8> = key[(name.endIndex + 1)...]
        let keySpaceID: ArraySlice<UInt8> = afterTag.prefix { $0 &- 0x30 < 10 || $0 &- 0x61 < 6 }
        guard !keySpaceID.isEmpty else { return afterTag.first == UInt8(ascii: "!") }
        guard afterTag[keySpaceID.endIndex...].first == UInt8(ascii: "/") else { return false }
        return keySpaceID.count == 16 || UInt8(String(decoding: keySpaceID, as: UTF8.self)).map { $0 < 16 } == true
    }
}
