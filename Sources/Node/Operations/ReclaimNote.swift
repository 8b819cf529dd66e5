import KVProtocols

/// A small record in which an application that runs on the node, such as Redis, lists the records that it has yet to
/// delete. A node with a full disk accepts such a note as it accepts a delete, because without the note the space could
/// not be freed after a failover. A note's key consists of a hash tag and a name that starts with `!r`.
public enum ReclaimNote {
    private static let maximumBytes: Int = 1 << 10
    /// The size limit of the note named `!root`. It is higher, because this note can hold a bitmap with one bit for
    /// each write of the largest request.
    private static let maximumRootBytes: Int = 64 << 10
    private static let maximumPauseMarkerBytes: Int = 64

    /// Whether a record with this key and value is a reclaim note.
    public static func matches(_ key: Key, _ value: [UInt8]) -> Bool {
        guard key.bytes.first == UInt8(ascii: "{"), value.count <= maximumRootBytes else { return false }
        let name: ArraySlice<UInt8> = key.bytes.drop { $0 != UInt8(ascii: "}") }
        return value.count <= maximumBytes ? name.starts(with: "}!r".utf8) : name.elementsEqual("}!root".utf8)
    }

    /// Whether the record could be the marker with which a restore pauses an application before deleting the
    /// application's records.
    package static func isPauseMarker(_ key: Key, _ value: [UInt8]) -> Bool {
        value.count <= maximumPauseMarkerBytes && matches(key, value)
            && key.bytes.suffix(6).elementsEqual("}!root".utf8)
    }
}
