/// What a transfer reports while it runs.
public enum TransferEvent: Hashable, Sendable {
    /// A step of a transfer. Later releases may add stages, so a `switch` needs a `default`.
    public struct Stage: Hashable, Sendable, CustomStringConvertible {
        public let description: String

        /// Copying keys from the cluster to a file.
        public static let saving = Stage(description: "saving")
        /// Passing over a file or a pipe. This stage counts mebibytes instead of keys.
        public static let loading = Stage(description: "MiB read:")
        /// Reading and verifying the keys of a file.
        public static let reading = Stage(description: "reading")
        /// Reading the cluster's keys, to compare them with a file.
        public static let comparing = Stage(description: "comparing")
        /// Raising the versions that the cluster assigns, before a restore writes. This stage counts partitions.
        public static let raisingVersions = Stage(description: "raising versions")
        /// Writing keys to the cluster.
        public static let restoring = Stage(description: "restoring")
        package static let exporting = Stage(description: "exporting")
        package static let importing = Stage(description: "importing")
        package static let checking = Stage(description: "checking")
        package static let counting = Stage(description: "counted")
        /// Deleting the keys that a snapshot lacks.
        public static let deleting = Stage(description: "deleted")
    }

    /// The number of keys that a stage has handled so far. `total` is `nil` if it is not known.
    case progress(Stage, done: UInt64, total: UInt64?)
    /// The last stage has ended, or there is none.
    case progressEnded
    /// Information for a person.
    case note(String)
    /// A problem that does not stop the transfer.
    case warning(String)

    static func loaded(bytes: Int) -> TransferEvent { .progress(.loading, done: UInt64(bytes >> 20), total: nil) }
}
