import KVProtocols

/// A channel or a pattern of channels.
package struct Topic: Hashable, Sendable {
    /// The hash of `name`. It is computed only once, because a subscription is looked up in several tables on the event
    /// loop.
    private let nameHash: UInt64
    package let name: Bytes
    package let isPattern: Bool

    package init(_ name: Bytes, isPattern: Bool) {
        nameHash = Key(unchecked: name).cachedHash
        self.name = name
        self.isPattern = isPattern
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(nameHash) }
}
