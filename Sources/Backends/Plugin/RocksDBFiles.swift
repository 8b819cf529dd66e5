import Glibc

/// Tells a user's files from RocksDB's when the database cannot be opened. The rule is that of `is_own` in the plugin.
enum RocksDBFiles {
    private static let fixedNames: Set<String> = ["CURRENT", "IDENTITY", "LOCK", "acknowledged", "kv-reserve"]
    private static let numberedNames: [(prefix: String, suffix: String)] = [
        ("", ".sst"), ("", ".dbtmp"), ("MANIFEST-", ""), ("OPTIONS-", ""), ("OPTIONS-", ".dbtmp"),
    ]

    static func foreignNames(among names: [String], in directory: String) -> [String] {
        let manifest: Int = names.compactMap { number(in: $0, "MANIFEST-", "") }.max() ?? 0
        return names.filter { name in
            if let log = number(in: name, "", ".log") {
                return log - manifest >= 100_000 && !mayBeLog("\(directory)/\(name)")
            }
            return !fixedNames.contains(name) && numberedNames.allSatisfy { number(in: name, $0, $1) == nil }
        }
    }

    private static func number(in name: String, _ prefix: String, _ suffix: String) -> Int? {
        guard let number = Int(name.filter(\.isNumber)) else { return nil }
        let padding = String(repeating: "0", count: max(0, 6 - String(number).count))
        return name == "\(prefix)\(padding)\(number)\(suffix)" ? number : nil
    }

    /// A new log is still empty, and the status must never advise moving it.
    private static func mayBeLog(_ path: String) -> Bool {
        let file: Int32 = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard file >= 0 else { return true }
        defer { close(file) }
        var header = [UInt8](repeating: 0, count: 7)
        return read(file, &header, header.count) <= 0 || [1, 2].contains(header[6])
    }
}
