/// The keys of a `LiveView` at one moment. It has all of a transaction's changes under the prefix, or none.
///
/// Watches do not report the renewals of sessions, so the `version` and `expiresAt` of their keys may be out of date.
public struct ViewSnapshot: Sendable {
    /// Indexed by the key's bytes, because different keys can be equal as Swift strings.
    let byKey: [[UInt8]: Entry]
    /// Whether the view was following all changes. If not, this is its last known state.
    public let isCurrent: Bool

    public var count: Int { byKey.count }

    /// Sorted by key, in byte order. Cost: O(n log n).
    public var entries: [Entry] { byKey.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.value) }

    /// The entry for a full key, including the prefix. Cost: O(1).
    public subscript(key: String) -> Entry? { byKey[Array(key.utf8)] }
}
