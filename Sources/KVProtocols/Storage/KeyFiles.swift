/// The files of a backend that names a file after each key. A user's file in its directory looks like a corrupt record,
/// and the backend reports it as one, because only a partition's digest can tell them apart.
///
/// All methods may be called from any thread, and none changes a file.
package protocol KeyFiles: Sendable {
    /// The key whose record would have this file name, if any.
    func key(ofFile name: String) -> Key?

    /// Makes the keys absent until they are written or the backend is reopened. The caller must know that their files
    /// are not records, and that no batch is writing them.
    func disown(_ keys: [Key])

    /// Disowns every file that fails verification, in a store that cannot have lost a record. Reads all values.
    func disownUnreadableFiles() throws(StorageError)

    /// Tells the backend whether a partition lacks records. If so, and until it is wiped, a file that has lost even its
    /// key may be one of them.
    func setLacksRecords(_ lacksRecords: Bool, in partition: PartitionID)

    /// - Throws: `.damaged` if most files that were not disowned have lost their extended attributes.
    func requireAttributes() throws(StorageError)

    /// Visits the visible entries of the directory that the backend cannot prove to be its own. O(keys).
    /// - Parameter visit: `mayBeRecord` is whether reads of the file's key fail as corrupt.
    func forEachUnprovenFile(_ visit: (_ name: String, _ mayBeRecord: Bool) -> Void) throws(StorageError)
}

/// A backend that forwards its calls to another.
package protocol WrappingBackend: StorageBackend {
    var wrapped: any StorageBackend { get }
}

extension StorageBackend {
    /// `nil` unless the backend names a file after each key.
    package var keyFiles: (any KeyFiles)? { self as? any KeyFiles ?? (self as? any WrappingBackend)?.wrapped.keyFiles }
}
