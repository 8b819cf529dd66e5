import KVProtocols
import KVReplication

/// The properties of a replication message that the node checks before a state machine sees the message.
extension Message {

    /// Whether all keys that the message could store satisfy `belongs`.
    func storesOnlyKeys(where belongs: (Key) -> Bool) -> Bool {
        switch self {
        case .copyAll(_, let records):
            records.allSatisfy { belongs($0.key) }
        case .register(let register), .promised(_, .found(let register)):
            register.entries.allSatisfy { entry in
                entry.expected.allSatisfy { belongs($0.key) } && entry.writes.allSatisfy { belongs($0.key) }
            }
        default:
            key.map(belongs) ?? true
        }
    }

    /// The keys that the recipient will look up, so that they can be prefetched, and whether it needs their values.
    /// Omitting a key is safe, but its lookup then blocks the event loop.
    var lookups: (keys: [Key], values: Bool) {
        switch self {
        case .accept(let key, _), .copy(let key, _): ([key], false)
        case .copyAll(_, let records): (records.map(\.key), false)
        case .verify(_, let claim): (claim.keys, false)
        case .recentVersions(_, _, _, let keys): (keys, false)
        case .recentVersionsFound(_, let found?): (found.entries.map(\.key), false)
        case .query(_, let key), .queryResult(_, let key, _), .tombstone(let key, _), .purge(let key, _): ([key], true)
        case .promised(_, .found(let register)): (register.entries.flatMap { $0.writes.map(\.key) }, true)
        default: ([], false)
        }
    }

    /// Whether the recipient may have to scan a key range to handle the message. It ignores or declines the message
    /// while the scan's data has not been fetched.
    var needsScan: Bool {
        switch self {
        case .query, .walk, .walked, .tombstone: true
        default: false
        }
    }

    /// Whether the message is an acknowledgement: clients are waiting for it, and it can safely overtake earlier
    /// messages.
    var isAcknowledgement: Bool {
        switch self {
        case .accepted, .applied, .confirmed, .verified: true
        default: false
        }
    }

    /// An estimate of the memory that the message holds.
    var estimatedBytes: Int {
        switch self {
        case .accept(let key, let record), .copy(let key, let record), .queryResult(_, let key, let record?):
            512 + key.bytes.count + (record.value?.count ?? 0)
        case .copyAll(_, let records):
            records.reduce(512) { $0 + 128 + $1.key.bytes.count + ($1.record.value?.count ?? 0) }
        case .register(let register), .promised(_, .found(let register)): register.entries.reduce(512) { $0 + $1.bytes }
        case .predecessor(_, let history?):
            history.changes.reduce(512) { $0 + 128 + $1.key.bytes.count + ($1.record.value?.count ?? 0) }
        case .walked(_, let page): page.entries.reduce(512) { $0 + 64 + $1.key.bytes.count }
        default: lookups.keys.reduce(512) { $0 + 64 + $1.bytes.count }
        }
    }
}
