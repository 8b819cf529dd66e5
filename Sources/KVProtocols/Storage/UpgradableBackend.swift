/// A backend with several disk formats, of which older releases read only some.
package protocol UpgradableBackend: StorageBackend {
    /// Enables the disk formats of a `ClusterLevel`. A store that is small enough to rewrite quickly migrates
    /// immediately, atomically and durably. A larger store keeps its format until it is compacted. The threading rules
    /// and errors are the same as for `apply`.
    func permitFormats(of level: Int) throws(StorageError)

    /// Whether a format that `permitFormats` has enabled would make the current data significantly smaller or faster to
    /// store. Like `statistics`, this property is cheap and can be read from any thread.
    var gainsFromMigration: Bool { get }
}
