/// A channel or a pattern of channels.
package struct Topic: Hashable, Sendable {
    /// A subscription is looked up in several tables on the event loop, so its name is hashed only once.
    private let digest: Int
    package let name: Bytes
    package let isPattern: Bool

    package init(_ name: Bytes, isPattern: Bool) {
        var hasher: Hasher = Hasher()
        // An array hashes itself byte by byte.
        name.withUnsafeBytes { hasher.combine(bytes: $0) }
        (digest, self.name, self.isPattern) = (hasher.finalize(), name, isPattern)
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(digest) }
}
