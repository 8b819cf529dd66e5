/// The entries of a `LiveView` at one moment. A snapshot has all of a transaction's changes under the prefix, or none.
///
/// Watches do not report the renewals of sessions, so `version` and `expiresAt` may be out of date for a session's
/// keys.
public struct ViewSnapshot: Sendable {
    /// The entries, indexed by the key's bytes, because different keys can be equal as Swift strings.
    let entriesByKey: [[UInt8]: Entry]
    /// Whether the view was following all changes. If not, this snapshot is the view's last known state.
    public let isCurrent: Bool

    public var count: Int { entriesByKey.count }

    /// The entries, sorted by key in byte order. Cost: O(n log n).
    public var entries: [Entry] { entriesByKey.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.value) }

    /// The entry for a full key, including the prefix. Cost: O(1).
    public subscript(key: String) -> Entry? { entriesByKey[Array(key.utf8)] }
}
