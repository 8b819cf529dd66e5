/// The files and subdirectories of a data directory that belong to a backend, in addition to those whose names start
/// with `.backend`. Maintenance operations leave all others in place.
package enum BackendFiles: Sendable {
    /// `foreignChildren` selects a user's files among the names in one of these entries, which is a directory. Without
    /// it, everything inside them is the backend's.
    case named(Set<String>, foreignChildren: (@Sendable (_ names: [String], _ directory: String) -> [String])? = nil)
    /// The backend can need any name without a leading dot. See `KeyFiles`.
    case onePerKey(any KeyFileRecognizer)
    /// The names are not declared, so only the backend's `destroy` can remove its files.
    case unknown

    /// The subdirectory to which a user's file is moved when a key needs its name. Nothing in it is ever deleted.
    package static let displacedDirectoryName: String = ".kv-foreign"

    package var isUnknown: Bool { if case .unknown = self { true } else { false } }
    package var isOnePerKey: Bool { if case .onePerKey = self { true } else { false } }

    /// Whether an entry of the directory is proven to be one of these files.
    package func includes(_ name: String, in directory: String) throws(StorageError) -> Bool {
        switch self {
        case .named(let names, _): names.contains(name)
        case .onePerKey(let recognizer): try recognizer.isRecord(name, in: directory)
        case .unknown: false
        }
    }
}

/// Recognizes the files of a backend with one file per key, without opening the backend.
package protocol KeyFileRecognizer: Sendable {
    func isRecord(_ name: String, in directory: String) throws(StorageError) -> Bool
    /// The names of the files that have a record's header, but not its checksum. Reads all values.
    func unverifiedRecords(in directory: String) throws(StorageError) -> [String]
    /// Whether the directory was copied in a way that makes its records unrecognizable.
    func hasLostAttributes(_ directory: String) throws(StorageError) -> Bool
}
