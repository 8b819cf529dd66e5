import KVProtocols

/// A small record in which an application notes the records that it has to delete. A full disk accepts it like a
/// delete, because without it the space could not be freed after a failover. Its key has `!r` after a leading hash tag.
public enum ReclaimNote {
    private static let maximumBytes: Int = 1 << 10
    /// The note named `!root` can have a bit for each of the writes of the largest request.
    private static let maximumRootBytes: Int = 64 << 10
    private static let maximumPauseBytes: Int = 64

    public static func matches(_ key: Key, _ value: [UInt8]) -> Bool {
        guard key.bytes.first == UInt8(ascii: "{"), value.count <= maximumRootBytes else { return false }
        let name: ArraySlice<UInt8> = key.bytes.drop { $0 != UInt8(ascii: "}") }
        return value.count <= maximumBytes ? name.starts(with: "}!r".utf8) : name.elementsEqual("}!root".utf8)
    }

    /// Whether the record could be the marker with which a restore pauses an application before deleting the
    /// application's records.
    package static func isPause(_ key: Key, _ value: [UInt8]) -> Bool {
        value.count <= maximumPauseBytes && matches(key, value) && key.bytes.suffix(6).elementsEqual("}!root".utf8)
    }
}

extension ClusterLevel {
    /// The first level at which followers with a full disk store a `ReclaimNote`.
    package static let reclaimNotes: Int = 9
}
