import KVProtocols

#if Redis
import KVRedisCommands
#endif

/// A record whose key has a form that Redis databases use. See docs/redis-internals.md.
struct RedisRecord {
    enum Role {
        case root
        case deduplication
        /// A page, a reclaim task or a head with pages. It fits only the other records of the same moment.
        case structure
        /// A script, or a key that is one record.
        case value
    }

    /// `{NAME}`.
    let database: String
    let role: Role
    /// HTTP clients may use keys of the same form, and a plain string does not show who wrote it.
    let isCertain: Bool
    /// Only the root leads to the spaces that flushing has created.
    private let isInLaterSpace: Bool

    /// Whether it means nothing without other records of the database.
    var isDependent: Bool { isCertain && role == .root || role == .structure || isInLaterSpace }

    static func root(of database: String) -> Key { Key(unchecked: Array("\(database)!root".utf8)) }

    #if Redis
    init?(_ entry: ImportEntry) {
        let key: [UInt8] = entry.key.bytes
        guard key.first == UInt8(ascii: "{"), let end = key.firstIndex(of: UInt8(ascii: "}")),
            let layout = KeyLayout(database: String(decoding: key[1..<end], as: UTF8.self))
        else { return nil }
        let folder = String(decoding: key[(end + 1)...].prefix { $0 != UInt8(ascii: "/") }, as: UTF8.self)
        let space: UInt64? = [UInt64(folder), UInt64(folder, radix: 16)].compactMap { $0 }.first {
            ($0 < CommandLimits.databases || $0 >= 1 << 63) && key.starts(with: layout.space($0))
        }
        database = String(decoding: layout.prefix, as: UTF8.self)
        isCertain = entry.value.starts(with: Envelope.magic)
        switch folder {
        case "!root" where entry.key == layout.root: role = .root
        case "!d" where isCertain: role = .deduplication
        case "!p" where isCertain, "!r" where isCertain: role = .structure
        case "!s": role = .value
        default:
            guard space != nil else { return nil }
            let head = try? KVRedisCommands.Entry(stored: RecordSet.Value(entry.value))
            role = head?.pageCount ?? 0 > 0 ? .structure : .value
        }
        isInLaterSpace = space ?? 0 >= CommandLimits.databases
    }

    static func marker(job: UInt64, run: UInt64) -> [UInt8] { RestoreMarker(job: job, run: run).stored }
    /// `nil` unless the root is the marker of a restore.
    static func job(inRoot value: [UInt8]) -> UInt64? { RestoreMarker(stored: value)?.job }
    #else
    init?(_ entry: ImportEntry) { nil }

    static func marker(job: UInt64, run: UInt64) -> [UInt8] { [] }
    static func job(inRoot value: [UInt8]) -> UInt64? { nil }
    #endif
}
