/// A channel or a pattern of channels.
package struct Topic: Hashable, Sendable {
    package let name: Bytes
    package let isPattern: Bool

    package init(_ name: Bytes, isPattern: Bool) { (self.name, self.isPattern) = (name, isPattern) }

    /// A subscription is looked up in several tables on the event loop, and an array hashes itself byte by byte.
    package func hash(into hasher: inout Hasher) { name.withUnsafeBytes { hasher.combine(bytes: $0) } }
}
