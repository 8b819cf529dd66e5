import KVProtocols

/// Finds the reasons why an export must not be imported: its entries would mean something else in the cluster, or it is
/// not what it seems. It keeps only counts and the first example of each reason.
struct ExportCheck {
    /// The reasons in the order in which they are reported. The advice for one is right only if none before it applies.
    private enum Reason: CaseIterable {
        case limited, countOnly, valueless, unmarked, encoded, scopes, locks, flags, leases
    }

    /// The flags with which Consul marks the keys of a lock and of a semaphore. They belong to a session.
    private static let consulLockFlags: [UInt64] = [0x2DDC_CBC0_58A5_0C18, 0xE0F6_9A2B_AA41_4DE0]

    private let acceptsLeases: Bool
    private var found: [Reason: (count: Int, example: String)] = [:]
    private var firstScope: [String: [UInt8]]?
    /// The etcd and Consul entries of the current document, or those outside any document.
    private var group: (example: String?, hasValue: Bool) = (nil, false)
    private var plain = EncodedEntries()

    init(acceptsLeases: Bool) { self.acceptsLeases = acceptsLeases }

    mutating func add(_ record: ExportRecord) {
        guard let key = record.decodedKey else { return }
        if record.format == nil, record.encoding == nil { note(.unmarked, key) }
        if record.format == .etcd || record.format == .consul {
            group = (group.example ?? ImportReport.quoted(key), group.hasValue || record.value != nil)
        }
        if record.format == .kv { plain.add(key: key, value: record.value ?? [], hasEncoding: record.encoding != nil) }
        if let scope = record.consulScope {
            firstScope = firstScope ?? scope
            if scope != firstScope { note(.scopes, key) }
        }
        if record.consulFlags != 0 {
            note(Self.consulLockFlags.contains { Double($0) == record.consulFlags } ? .locks : .flags, key)
        }
        if record.hasEtcdLease, !acceptsLeases { note(.leases, key) }
    }

    mutating func addLimitedResponse() { note(.limited, []) }

    mutating func addCountWithoutEntries() { note(.countOnly, []) }

    /// Call this before and after each document. etcd omits an empty value, so only a whole document without values
    /// shows that they were left out.
    mutating func endGroup() {
        if let example = group.example, !group.hasValue, found[.valueless] == nil { found[.valueless] = (1, example) }
        group = (nil, false)
    }

    /// Call this after the last entry. Returns why the input is rejected and what to do, or `nil` if it is accepted.
    mutating func finish() -> String? {
        endGroup()
        found[.encoded] = plain.suspects
        for reason in Reason.allCases {
            if let (count, example) = found[reason] { return Self.message(reason, count: count, example: example) }
        }
        return nil
    }

    private mutating func note(_ reason: Reason, _ key: [UInt8]) {
        found[reason, default: (0, ImportReport.quoted(key))].count += 1
    }

    /// A command that writes the entries of any export as JSON Lines, after passing each through `filter`.
    private static func command(_ filter: String? = nil) -> String {
        "`jq -c '.. | select(.key?)\(filter.map { " | \($0)" } ?? "")' FILE > NEW_FILE`"
    }

    private static func message(_ reason: Reason, count: Int, example: String) -> String {
        let subject: String = count == 1 ? "\(example) has" : "\(example) and \(counted(count - 1, "other key")) have"
        switch reason {
        case .limited: return "the etcd export is incomplete; run etcdctl without --limit"
        case .countOnly: return "the etcd export has only the number of keys; run etcdctl without --count-only"
        case .valueless:
            return "the export that begins with \(example) has no values; run etcdctl without --keys-only. If all "
                + "values really are empty, run \(command(#".value //= """#))"
        case .unmarked:
            return "the value of \(example) could be text or base64. If it is from etcd or Consul, import their "
                + "unchanged export. If it is text, run \(command())"
        case .encoded:
            return
                "\(example) and all other keys and values are base64, as in an etcd export that was reduced to those "
                + "fields; import the unchanged export. To store them without decoding, run "
                + command(#".value |= @base64 | .encoding = "base64""#)
        case .scopes:
            let name: String = #".key = "\(.partition // "default")/\(.namespace // "default")/\(.key)""#
            return "\(subject) another Consul namespace or partition than the first key, and the cluster has only one "
                + "key space. To name the keys PARTITION/NAMESPACE/KEY, run "
                + command("\(name) | del(.partition, .namespace)")
        case .locks:
            let filter: String = consulLockFlags.map { ".flags != \($0)" }.joined(separator: " and ")
            return "\(subject) the flags of a Consul lock, which no session would release here. To leave out locks, "
                + "run \(command("select(\(filter))"))"
        case .flags:
            return "\(subject) Consul flags, which the cluster cannot store. If your applications do not read them, "
                + "run \(command(#"if .flags then .flags = 0 else . end"#))"
        case .leases:
            return "\(subject) an etcd lease, whose TTL is not in the export. Set one with --lease-ttl. To leave out "
                + "leased keys, run \(command("select((.lease // 0) == 0)"))"
        }
    }
}
