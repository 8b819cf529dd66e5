package import KVProtocols

/// A key to import.
package struct ImportEntry: Hashable, Sendable {
    package var key: Key
    package var value: [UInt8]
    /// The expiry time in milliseconds since 1970; 0 if the key does not expire.
    package var expiresAt: UInt64 = 0

    var size: Int { key.bytes.count + value.count }
}

enum ImportItem: Sendable {
    /// An entry to import. `warning` describes any of its metadata that is not imported.
    case entry(ImportEntry, warning: String?)
    /// A message that names the data that cannot be imported, and gives the reason.
    case failure(String)
}

/// Provides the data for an `Importer`.
protocol ImportSource {
    /// Returns the next item, or `nil` at the end. Throws if the rest of the source is unreadable.
    mutating func next() async throws -> ImportItem?
}
