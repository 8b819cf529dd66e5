/// The files and subdirectories of a data directory that belong to a backend, in addition to those whose names start
/// with `.backend`. Maintenance operations leave all others in place.
package enum BackendFiles: Hashable, Sendable {
    case named(Set<String>)
    /// Every regular file whose name does not start with a dot. Such a backend cannot share its directory.
    case everyFile
    /// The names are not declared, so only the backend's `destroy` can remove its files.
    case unknown
}
