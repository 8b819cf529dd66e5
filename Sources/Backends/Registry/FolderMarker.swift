import Glibc
public import KVProtocols
import KVSystem

/// The file `.backend-type` in a data directory, which records the directory's backend and number of partitions.
///
/// Without the marker, another backend would find none of its own files and treat the directory as new, so the node
/// would start empty although its data is still there.
public enum FolderMarker {
    static let fileName = ".backend-type"
    private static let baseFormat = 1
    /// The marker format for a store in which `SplittingBackend` has split long values into parts. The key of such a
    /// value holds only a short stub. A release before 0.4.0 would return that stub to clients, so it must reject the
    /// directory.
    private static let splitValuesFormat = 2

    /// Wraps `factory`, so that `open` first checks the directory's marker, or writes one if it is missing.
    ///
    /// A marker in an otherwise empty directory (ignoring entries that start with `.kv`) is stale and is replaced.
    /// `open` can additionally throw `.foreign` for a directory of another backend, another number of partitions or a
    /// newer release, and `.readOnly`, `.full` or `.io` if the marker can't be read or written.
    /// - Parameters:
    ///   - factory: the factory to wrap.
    ///   - type: returns the backend type to record in the marker (one word), if the type depends on the context. By
    ///     default, the factory's type is recorded.
    public static func guarding(
        _ factory: BackendFactory, type: (@Sendable (BackendContext) throws(StorageError) -> String)? = nil
    ) -> BackendFactory {
        factory.opening { context throws(StorageError) in
            var context = context
            // The path may be or contain a symbolic link, which SQLite rejects. Each backend handles links inside the
            // directory itself.
            if let resolved = realpath(context.path, nil) {
                context.path = String(cString: resolved)
                free(resolved)
            }
            let type = try type?(context) ?? factory.type
            try checkOrWriteMarker(directory: context.path, type: type, partitions: context.partitions)
            return try factory.open(context)
        }
    }

    /// The backend type in the directory's marker; `nil` if there is no marker.
    /// - Throws: `.foreign` if the marker can't be parsed, `.io` if it can't be read.
    public static func type(of directory: String) throws(StorageError) -> String? {
        try readMarker(directory)?.type
    }

    /// The number of partitions that the directory was created for; `nil` if there is no marker.
    /// - Throws: the same errors as `type(of:)`.
    public static func partitions(of directory: String) throws(StorageError) -> Int? {
        try readMarker(directory)?.partitions
    }

    static func hasSplitValues(_ directory: String) throws(StorageError) -> Bool {
        try readMarker(directory)?.format == splitValuesFormat
    }

    /// Durably records in the marker that the store contains split values. Does nothing in a directory without a
    /// marker.
    static func recordSplitValues(in directory: String) throws(StorageError) {
        guard let found = try readMarker(directory) else { return }
        try write(format: splitValuesFormat, type: found.type, partitions: found.partitions, in: directory)
    }

    private static func write(format: Int, type: String, partitions: Int, in directory: String) throws(StorageError) {
        let text = "format \(format)\ntype \(type)\npartitions \(partitions)\n"
        try FileReplacement.write(Array(text.utf8), to: "\(directory)/\(fileName)")
    }

    private static func checkOrWriteMarker(directory: String, type: String, partitions: Int) throws(StorageError) {
        guard let found = try readMarker(directory), try !isEmpty(directory) else {
            return try write(format: baseFormat, type: type, partitions: partitions, in: directory)
        }
        guard found.type == type else {
            throw StorageError(
                .foreign,
                """
                the data directory belongs to the backend \"\(found.type)\", not \"\(type)\"; restore the \
                previous backend type, use another directory, or run `kv backend convert`
                """, path: directory)
        }
        guard found.partitions == partitions else {
            throw StorageError(
                .foreign,
                """
                the data directory was created for \(found.partitions) partitions, but the cluster has \
                \(partitions); the number cannot change after a cluster is created
                """, path: directory)
        }
    }

    private static func readMarker(_ directory: String) throws(StorageError) -> (
        format: Int, type: String, partitions: Int
    )? {
        let path = "\(directory)/\(fileName)"
        let descriptor = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC)
        guard descriptor >= 0 else {
            if errno == ENOENT { return nil }
            throw errorFromErrno("cannot read the directory's marker file", path)
        }
        defer { close(descriptor) }
        var buffer = [UInt8](repeating: 0, count: 256)
        let count = read(descriptor, &buffer, buffer.count)
        guard count >= 0 else { throw errorFromErrno("cannot read the directory's marker file", path) }
        var fields: [Substring: Substring] = [:]
        for line in String(decoding: buffer[..<count], as: UTF8.self).split(separator: "\n") {
            let parts = line.split(separator: " ", maxSplits: 1)
            if parts.count == 2 { fields[parts[0]] = parts[1] }
        }
        guard let format = [baseFormat, splitValuesFormat].first(where: { fields["format"] == "\($0)" }),
            let type = fields["type"], let partitions = fields["partitions"].flatMap({ Int($0) })
        else {
            throw StorageError(
                .foreign,
                """
                the directory's marker file has an unknown format; use the newer version of kv that wrote it, or \
                another directory
                """,
                path: path)
        }
        return (format, String(type), partitions)
    }

    /// Whether the directory holds no backend data: nothing but the marker, `lost+found`, and the node's `.kv`
    /// entries.
    /// - Throws: if the directory can't be listed, because its content is then unknown.
    private static func isEmpty(_ directory: String) throws(StorageError) -> Bool {
        guard let stream = opendir(directory) else { throw errorFromErrno("cannot list the directory", directory) }
        defer { closedir(stream) }
        while true {
            // `readdir` leaves `errno` at 0 at the end of the directory.
            errno = 0
            guard let entry = readdir(stream) else {
                guard errno == 0 else { throw errorFromErrno("cannot list the directory", directory) }
                return true
            }
            let name = withUnsafeBytes(of: &entry.pointee.d_name) {
                String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name != ".", name != "..", name != fileName, name != "lost+found", !name.hasPrefix(".kv") {
                return false
            }
        }
    }

    private static func errorFromErrno(_ action: String, _ path: String) -> StorageError {
        let cause = String(cString: strerror(errno))
        switch errno {
        case EROFS, EACCES, EPERM:
            return StorageError(
                .readOnly, "\(action); check the directory's owner, mode and mount options", cause: cause, path: path)
        case ENOSPC, EDQUOT:
            return StorageError(.full, "\(action): the disk is full; free some space", cause: cause, path: path)
        default:
            return StorageError(.io, action, cause: cause, path: path)
        }
    }
}
