/// What went wrong in a storage engine, in the journal, or in a data folder.
public struct StorageError: Error, Sendable, CustomStringConvertible {
    /// Stable names: they appear in logs, metrics and problem documents.
    public enum Code: String, Hashable, Sendable, CaseIterable {
        /// There is no space or no inode left. Nothing is lost; writing works again once there is space.
        case full
        /// The disk or the folder can't be written.
        case readOnly = "read_only"
        /// An earlier commit or fsync failed: nothing is acknowledged until the folder is opened again.
        case poisoned
        /// Stored bytes fail verification.
        case damaged
        /// Another process uses the folder.
        case inUse = "in_use"
        /// The folder holds something else: another backend, a newer format, another cluster's or node's data.
        case foreign
        /// A key, value, name or option is outside the limits.
        case invalid
        /// The file system or library lacks something that the engine needs.
        case unsupported
        /// Reading failed, or another error of the operating system or engine.
        case io
        case closed
    }

    public var code: Code
    /// What happened and what to do about it, in one or two sentences. Never holds a value.
    public var message: String
    /// The engine's or system's own word, such as `ENOSPC` or `SQLITE_CORRUPT (11)`; empty when there is none.
    public var cause: String
    /// The file or folder, if the error has one.
    public var path: String
    /// Whether the call had no effect and may be retried. See `unavailable(_:cause:path:)`.
    public package(set) var isTemporary: Bool = false

    public init(_ code: Code, _ message: String, cause: String = "", path: String = "") {
        self.code = code
        self.message = message
        self.cause = cause
        self.path = path
    }

    /// The store cannot be used for now, as when its server restarts. The code is `.io`.
    ///
    /// A read that throws this does not count as corruption. A write that throws it is retried and does not poison the
    /// store, so it must not have been applied, and must not take effect later.
    public static func unavailable(_ message: String, cause: String = "", path: String = "") -> StorageError {
        var error = StorageError(.io, message, cause: cause, path: path)
        error.isTemporary = true
        return error
    }

    /// This error without the values of secret options, which a library may have quoted.
    package func hiding(_ secrets: [String]) -> StorageError {
        var error: StorageError = self
        for secret in secrets {
            error.message = error.message.replacing(secret, with: OptionDeclaration.mask)
            error.cause = error.cause.replacing(secret, with: OptionDeclaration.mask)
        }
        return error
    }

    /// For a backend that needs `mmap` with `MAP_SHARED`.
    package static func noSharedMaps(cause: String, path: String) -> StorageError {
        StorageError(
            .unsupported,
            "this file system cannot map files into shared memory, like some network, FUSE and virtual machine shares; "
                + "put the data directory on a local file system, or in a container's volume", cause: cause, path: path)
    }

    /// How to replace a node's data. A node that is simply started empty could create a second cluster.
    package static let rebuildAdvice =
        "stop the node, move its data directory away, and follow the steps that `kv status` shows to rebuild it from "
        + "the other replicas"

    public var description: String {
        var text = "\(code.rawValue): \(message)"
        if !path.isEmpty { text += " [\(path)]" }
        if !cause.isEmpty { text += " (\(cause))" }
        return text
    }
}
