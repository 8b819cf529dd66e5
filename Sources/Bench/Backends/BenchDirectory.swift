import Glibc
import KVProtocols
import SystemPackage

/// A temporary directory for one store of a benchmark. The owner calls `remove()` when the benchmark is done.
struct BenchDirectory: Sendable {
    let path: String

    /// Creates an empty directory with mode 0700 in `parent`.
    init(in parent: String, name: String) throws(StorageError) {
        var template = Array("\(parent)/kv-bench-\(name)-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw StorageError(
                .io, "cannot create a benchmark directory; pass an existing, writable directory with --path",
                cause: Errno(rawValue: errno).description, path: parent)
        }
        path = template.withUnsafeBytes { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
    }

    init(existing path: String) { self.path = path }

    /// The disk space that is allocated in the directory, in bytes. Excludes RocksDB's reserve for a full disk, which
    /// is bounded, but would double the size of a small store.
    func allocatedBytes() throws(StorageError) -> UInt64 {
        var total: UInt64 = 0
        try BenchDirectory.walk(path) { entry, status in
            if !entry.hasSuffix("/rocksdb/kv-reserve") { total += UInt64(status.st_blocks) * 512 }
            return true
        }
        return total
    }

    func remove() throws(StorageError) {
        try BenchDirectory.walk(path) { entry, status in
            status.st_mode & S_IFMT == S_IFDIR ? rmdir(entry) == 0 : unlink(entry) == 0
        }
        guard rmdir(path) == 0 else { throw BenchDirectory.errnoError("cannot be removed", path) }
    }

    /// Calls `body` recursively for every entry in `directory`, visiting a directory's contents before the directory.
    /// If `body` returns `false`, the walk throws an error that the entry cannot be removed.
    private static func walk(_ directory: String, _ body: (String, stat) -> Bool) throws(StorageError) {
        guard let stream = opendir(directory) else { throw errnoError("cannot be listed", directory) }
        var names: [String] = []
        while let entry = readdir(stream) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) {
                String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name != ".", name != ".." { names.append(name) }
        }
        closedir(stream)
        for name in names {
            let entry = "\(directory)/\(name)"
            var status = stat()
            guard lstat(entry, &status) == 0 else { throw errnoError("cannot be inspected", entry) }
            if status.st_mode & S_IFMT == S_IFDIR { try walk(entry, body) }
            guard body(entry, status) else { throw errnoError("cannot be removed", entry) }
        }
    }

    private static func errnoError(_ problem: String, _ path: String) -> StorageError {
        StorageError(.io, "a benchmark directory \(problem)", cause: Errno(rawValue: errno).description, path: path)
    }
}
