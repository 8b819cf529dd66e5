import Glibc
import KVProtocols

/// Resolves the real path of a data directory. Operators often keep data behind symbolic links (`/var/lib/kv` on
/// another disk). Links in the directory's path, including its last component, are resolved once, here. No link inside
/// a data directory is followed.
extension DataDirectory {
    /// Returns the canonical path of a directory: absolute and without symbolic links, whether or not the directory
    /// exists yet. A relative path is resolved against the working directory. Components that cannot be resolved are
    /// kept, so that opening the path reports the reason.
    public static func canonicalPath(of path: String) -> String {
        if let found = realPath(path) { return found }
        var parentPath = path[...]
        while parentPath.count > 1, parentPath.hasSuffix("/") { parentPath.removeLast() }
        let name = parentPath.split(separator: "/").last.map(String.init) ?? ""
        // A dangling link is kept, because creating a directory there would hide that a disk is not mounted.
        guard !parentPath.isEmpty, parentPath != "/", ![".", "..", ""].contains(name), !exists(String(parentPath))
        else {
            return path
        }
        parentPath.removeLast(name.count)
        let parent = canonicalPath(of: parentPath.isEmpty ? "." : String(parentPath))
        return parent.hasSuffix("/") ? parent + name : "\(parent)/\(name)"
    }

    /// Rejects a new data directory inside another data directory, because wiping the outer directory would delete
    /// both.
    /// - Throws: `.invalid`.
    package static func requireNotNested(_ path: String) throws(StorageError) {
        guard let outer = enclosingDirectory(of: canonicalPath(of: path)) else { return }
        throw StorageError(
            .invalid, "the directory is inside the data directory \(outer); choose one outside it", path: path)
    }

    /// Returns the nearest data directory above a canonical path.
    package static func enclosingDirectory(of path: String) -> String? {
        var inner: String = path
        while case let outer = parentDirectory(of: inner), outer != inner {
            if exists("\(outer)/.kv/\(backendMarkerName)") { return outer }
            inner = outer
        }
        return nil
    }

    private static func realPath(_ path: String) -> String? {
        guard let found = realpath(path, nil) else { return nil }
        defer { free(found) }
        return String(cString: found)
    }

    private static func exists(_ path: String) -> Bool {
        var status = stat()
        return lstat(path, &status) == 0
    }
}
