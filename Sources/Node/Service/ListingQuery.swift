package import KVProtocols

/// A request for one page of keys. `ServiceLimits` has the allowed ranges.
package struct ListingQuery: Sendable {
    package let prefix: [UInt8]
    /// If set, keys that are equal up to the first delimiter after the prefix are returned as one group.
    let delimiter: [UInt8]?
    let limit: Int
    /// `Listing.next` of the previous page.
    let after: Key?
    package let includesValues: Bool
    /// If set, values are truncated to this many bytes.
    let previewBytes: Int?
    /// Whether to read only this node's replicas.
    package let isLocal: Bool
    let range: KeyRange
    /// If set, other keys are skipped.
    package var pattern: KeyPattern?
    /// Whether a page may lack the keys of unavailable partitions. Otherwise such a listing fails.
    package var acceptsPartial = false

    package init(
        prefix: [UInt8] = [], delimiter: [UInt8]? = nil, limit: Int, after: Key? = nil, includesValues: Bool = false,
        previewBytes: Int? = nil, isLocal: Bool = false, range: KeyRange = .all
    ) {
        self.range = range
        self.prefix = prefix
        self.delimiter = delimiter
        self.limit = limit
        self.after = after
        self.includesValues = includesValues
        self.previewBytes = previewBytes
        self.isLocal = isLocal
    }

    /// Whether a key with the query's prefix is within its range and after its cursor.
    package func reaches(_ key: Key) -> Bool { range.contains(key) && (after.map { key > $0 } ?? true) }
}
