/// A backend with several disk formats, of which older releases read only some.
package protocol UpgradableBackend: StorageBackend {
    /// Permits the formats of a `ClusterLevel`. A store that is small enough to rewrite in a moment migrates now,
    /// atomically and durably. A larger one keeps its format until it is compacted. It is called like `apply`, and
    /// throws the same errors.
    func permitFormats(of level: Int) throws(StorageError)

    /// Whether a permitted format would store the present data in clearly less space or time. Like `statistics`, it is
    /// cheap and can be read from any thread.
    var gainsFromMigration: Bool { get }
}
