import KVEssentials
import KVProtocols

/// The keys that a restore is responsible for, in the snapshot and in the cluster.
struct RestoreScope {
    let prefix: [UInt8]
    /// Whether `prefix` is the only key to restore.
    let isOneKey: Bool
    let partitions: PartitionSelection?
    /// The partitions that the controller is to consider restored afterwards; `nil` for all.
    var auditedPartitions: Set<Int>?
    /// The prefixes of the Redis databases that stay unchanged.
    var excludedDatabases: Set<String> = []

    init(prefix: [UInt8], isOneKey: Bool, partitions: PartitionSelection?) {
        self.prefix = prefix
        self.isOneKey = isOneKey
        self.partitions = partitions
        auditedPartitions = partitions?.selectedPartitions
    }

    func contains(_ key: Key) -> Bool {
        (isOneKey ? key.bytes == prefix : key.hasPrefix(prefix)) && partitions?.contains(key) != false
            && !excludedDatabases.contains { key.bytes.starts(with: $0.utf8) }
    }

    /// Whether the prefix covers all keys of a Redis database.
    func containsAll(of database: String) -> Bool { database.utf8.starts(with: prefix) }

    /// The partitions and the prefix, as parameters for the audit trail.
    var auditParameters: [(String, String?)] {
        // The suffix keeps one key from completing an unfinished restore of the same prefix.
        let text: String = String(decoding: prefix, as: UTF8.self) + (isOneKey ? " (one key)" : "")
        return [
            ("partitions", auditedPartitions.map { Wording.label(ofPartitions: Array($0)) }),
            ("prefix", text.isEmpty ? nil : text),
        ]
    }

    var description: String {
        (prefix.isEmpty ? "all keys" : "the \(isOneKey ? "key" : "prefix") \(ImportReport.quoted(prefix))")
            + (partitions.map { " in the partitions \($0.description)" } ?? "")
    }
}
