public import KVProtocols

/// The content of a data directory's marker file, `.kv/backend`: the identity of the data, and the information that a
/// binary needs to read the data.
///
/// The first line contains a format number, which is the cluster level (`ClusterLevel`), except that cluster level
/// 5 is written as 1. A binary that does not support the cluster level rejects the directory. Otherwise the binary
/// would mistake records in newer formats for corrupt ones, and repair them.
struct DirectoryMarker: Hashable {
    var type: String
    var identity: UInt64
    var level = ClusterLevel.oldestStored
    /// Whether the backend's files are in `.kv/staging`, where a running node copies them to convert or compact its
    /// backend. Older releases reject such a marker as a newer format.
    var isStaged = false

    private static let prefix = "kv-data-folder "
    private static let stagedSuffix = " staged"

    var text: String {
        let format = level == ClusterLevel.oldestStored ? 1 : level
        let suffix = isStaged ? DirectoryMarker.stagedSuffix : ""
        return "\(DirectoryMarker.prefix)\(format)\(suffix)\nbackend \(type)\nid \(hexadecimal(identity))\n"
    }

    /// - Throws: `.damaged` if the text is not a marker, `.foreign` if a newer release wrote it.
    init(_ text: String, path: String) throws(StorageError) {
        let lines = text.split(separator: "\n")
        guard lines.count == 3, lines[0].hasPrefix(DirectoryMarker.prefix), lines[1].hasPrefix("backend "),
            lines[2].hasPrefix("id "), let identity = UInt64(lines[2].dropFirst(3), radix: 16)
        else { throw StorageError(.damaged, "the data directory's marker file is unreadable", path: path) }
        let isStaged = lines[0].hasSuffix(DirectoryMarker.stagedSuffix)
        let number = lines[0].dropFirst(DirectoryMarker.prefix.count).dropLast(
            isStaged ? DirectoryMarker.stagedSuffix.count : 0)
        let format = Int(number) ?? 0
        guard format == 1 || ClusterLevel.oldestStored + 1...ClusterLevel.newest ~= format else {
            throw StorageError(
                .foreign, "the data directory has a newer format (\(lines[0])); use the version of kv that wrote it",
                path: path)
        }
        self.init(
            type: String(lines[1].dropFirst("backend ".count)), identity: identity,
            level: format == 1 ? ClusterLevel.oldestStored : format)
        self.isStaged = isStaged
    }

    init(type: String, identity: UInt64, level: Int = ClusterLevel.oldestStored) {
        self.type = type
        self.identity = identity
        self.level = level
    }
}

extension DataDirectory {
    /// Returns the highest cluster level whose formats the data in `path` may have. This takes no lock, because the
    /// level never decreases.
    /// - Throws: `.io` if there is no marker, `.damaged` or `.foreign` if the marker can't be parsed.
    package static func level(of path: String) throws(StorageError) -> Int {
        try readMarker("\(canonicalPath(of: path))/.kv/\(backendMarkerName)", SystemDisk()).level
    }

    /// Like `level(of:)`, but returns `nil` for a directory in which no node has stored anything yet.
    package static func levelOfJournal(in path: String) throws(StorageError) -> Int? {
        guard try storedBackendType(of: path) != nil else { return nil }
        let (kvDirectory, disk) = ("\(canonicalPath(of: path))/.kv", SystemDisk())
        guard try disk.entryNames(in: kvDirectory).contains("journal"),
            try disk.entryNames(in: "\(kvDirectory)/journal").contains(where: { SegmentHeader.number(of: $0) != nil })
        else { return nil }
        return try level(of: path)
    }

    /// Allows the formats of a higher cluster level, `level`, in the data directory. From then on, older binaries
    /// reject the directory. Blocks until the change is durable. Has no effect if the directory already has that
    /// cluster level or a higher one.
    /// - Throws: `.full`, `.readOnly`, `.io`. After an error, no data in that level's formats may be stored.
    package func raise(to level: Int) throws(StorageError) {
        guard level > currentLevel else { return }
        try ballast.retryingOnFullDisk { () throws(StorageError) in
            try replaceMarker { marker in
                marker.level = level
            } write: { bytes, path throws(StorageError) in
                try FileReplacement.write(bytes, to: path, on: disk)
            }
        }
    }
}

extension NodeStorage {
    /// The highest cluster level whose formats may be written to the data directory. `raise(to:)` raises it.
    public var level: Int { directory.currentLevel }

    /// See `DataDirectory.raise(to:)`.
    public func raise(to level: Int) throws(StorageError) { try directory.raise(to: level) }
}
