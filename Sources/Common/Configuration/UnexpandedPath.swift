import Glibc
package import KVProtocols

/// Rejects new directories whose path was probably meant for a shell. Nothing expands `~` or `$HOME` here, so such a
/// path would name a different, empty directory in each working directory.
package enum UnexpandedPath {
    /// Call this before creating the directory at `path`.
    /// - Throws: `.invalid` if the path contains `~` or `$`, and does not exist.
    package static func check(_ path: String) throws(StorageError) {
        if let problem = problem(with: path) { throw StorageError(.invalid, problem) }
    }

    /// The message of `check`; `nil` if the directory may be used.
    static func problem(with path: String) -> String? {
        guard withoutWorkingDirectory(path).contains(where: { $0 == UInt8(ascii: "~") || $0 == UInt8(ascii: "$") }),
            access(path, F_OK) != 0, errno == ENOENT
        else { return nil }
        return "cannot create the directory \(quoted(path)), because ~ and variables are not expanded; write out the "
            + "absolute path. If this name is intended, create the directory first, with mode 700"
    }

    /// Callers may have made the path absolute, and the name of the working directory is not the user's mistake.
    private static func withoutWorkingDirectory(_ path: String) -> [UInt8] {
        guard let directory = getcwd(nil, 0) else { return Array(path.utf8) }
        defer { free(directory) }
        let prefix: [UInt8] = Array((String(cString: directory) + "/").utf8)
        return Array(path.utf8.dropFirst(path.utf8.starts(with: prefix) ? prefix.count : 0))
    }
}
