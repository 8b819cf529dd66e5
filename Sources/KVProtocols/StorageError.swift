/// An error in a backend, the journal or a data directory.
public struct StorageError: Error, Sendable, CustomStringConvertible {
    /// Stable error codes, which appear in logs, metrics and HTTP error responses.
    public enum Code: String, Hashable, Sendable, CaseIterable {
        /// The disk has no free space or inodes. No data is lost, and writes succeed again once there is space.
        case full
        /// The disk or the directory is not writable.
        case readOnly = "read_only"
        /// An earlier commit or fsync failed. Nothing is acknowledged until the directory is reopened.
        case poisoned
        /// The stored bytes are corrupt: they fail verification.
        case damaged
        /// Another process is using the directory.
        case inUse = "in_use"
        /// The directory contains data of another backend, a newer format, or another cluster or node.
        case foreign
        /// A key, value, name or option is outside the limits.
        case invalid
        /// The file system or library lacks a feature that the backend needs.
        case unsupported
        /// A read failed, or the operating system or backend reported another error.
        case io
        case closed
    }

    public var code: Code
    /// The failure and its fix, in one or two sentences. Never contains a stored value.
    public var message: String
    /// The underlying error code from the library or the operating system, such as `ENOSPC` or `SQLITE_CORRUPT (11)`.
    /// Empty if there is none.
    public var cause: String
    /// The affected file or directory, if any.
    public var path: String
    /// Whether the call had no effect and may be retried. See `unavailable(_:cause:path:)`.
    public package(set) var isTemporary: Bool = false

    public init(_ code: Code, _ message: String, cause: String = "", path: String = "") {
        self.code = code
        self.message = message
        self.cause = cause
        self.path = path
    }

    /// Creates an error for a store that is temporarily unavailable, as when its server restarts. The code is `.io`.
    ///
    /// A read that throws this error is not treated as corruption. A write that throws it is retried and does not
    /// poison the store, so the write must not have been applied, and must not take effect later.
    public static func unavailable(_ message: String, cause: String = "", path: String = "") -> StorageError {
        var error = StorageError(.io, message, cause: cause, path: path)
        error.isTemporary = true
        return error
    }

    /// This error without the values of secret options, which a library may have quoted.
    package func redacting(_ secrets: [String]) -> StorageError {
        var error: StorageError = self
        for secret in secrets {
            error.message = error.message.replacing(secret, with: OptionDeclaration.mask)
            error.cause = error.cause.replacing(secret, with: OptionDeclaration.mask)
        }
        return error
    }

    /// The error for a backend that needs `mmap` with `MAP_SHARED`, on a file system that does not support it.
    package static func sharedMappingUnsupported(cause: String, path: String) -> StorageError {
        StorageError(
            .unsupported,
            "this file system cannot map files into shared memory, like some network, FUSE and virtual machine shares; "
                + "put the data directory on a local file system, or in a container's volume", cause: cause, path: path)
    }

    /// Instructions for replacing a node's data. They send the operator to `kv status`, because simply starting the
    /// node with an empty directory could create a second cluster.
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
