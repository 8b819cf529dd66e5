import KVProtocols

/// The state of a key in the cluster, without its value.
struct StoredState: Sendable {
    let version: Version
    /// See `SnapshotIndex.content(of:)`.
    let content: Int
    let expiresAt: UInt64

    init(_ entry: ImportEntry, version: Version) {
        self.version = version
        content = SnapshotIndex.content(of: entry)
        expiresAt = entry.expiresAt
    }
}

/// Hashes of the keys to restore and of their values, and what the last comparison found for each key in the cluster.
/// The hash seed differs in each process.
final class SnapshotIndex {
    enum Finding {
        case absent, same
        /// The key has the snapshot's value and expiry, but a version that the original cluster may have issued for
        /// another value.
        indirect case unsafeVersion(StoredState)
        /// The key has another value or expiry.
        indirect case different(StoredState)
    }

    struct Item {
        let content: Int
        /// Whether the record has the role `RedisRecord.Role.structure`.
        let isStructure: Bool
        /// Whether comparisons skip the key, because the restore has not written it.
        var isIgnored = false
        var finding = Finding.absent
    }

    /// 128 bits, because a collision would leave a key unwritten.
    private struct KeyHash: Hashable {
        let first: Int
        let second: Int

        init(_ key: Key) {
            (first, second) = (SnapshotIndex.hash(key.bytes, seed: 0), SnapshotIndex.hash(key.bytes, seed: 1))
        }
    }

    private var itemsByKey: [KeyHash: Item] = [:]

    subscript(key: Key) -> Item? {
        get { itemsByKey[KeyHash(key)] }
        set { itemsByKey[KeyHash(key)] = newValue }
    }

    var items: some Collection<Item> { itemsByKey.values }

    func forgetFindings() {
        var index = itemsByKey.startIndex
        while index != itemsByKey.endIndex {
            itemsByKey.values[index].finding = .absent
            itemsByKey.formIndex(after: &index)
        }
    }

    /// A hash of the value and the expiry time.
    static func content(of entry: ImportEntry) -> Int { hash(entry.value, seed: entry.expiresAt) }

    static func hash(_ bytes: [UInt8], seed: UInt64 = 0) -> Int {
        var hasher = Hasher()
        hasher.combine(seed)
        bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
        return hasher.finalize()
    }
}
