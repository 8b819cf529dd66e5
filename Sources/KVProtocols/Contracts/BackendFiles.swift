/// Which entries of a data directory are a backend's, apart from those that start with `.backend`. Maintenance leaves
/// all others where they are.
package enum BackendFiles: Hashable, Sendable {
    case named(Set<String>)
    /// Every regular file whose name does not start with a dot. Such a backend cannot share its directory.
    case everyFile
    /// Only the backend's own `destroy` can tell.
    case unknown
}
