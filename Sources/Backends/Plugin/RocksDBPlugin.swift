import Glibc
public import KVProtocols

/// The backend type `rocksdb`: a plugin that is packaged separately, and whose library is found without configuration.
public enum RocksDBPlugin {
    /// The backend type in the configuration file. The plugin library must declare the same type.
    public static let type = "rocksdb"
    /// The backend type that is recorded in the `FolderMarker` of a RocksDB data directory. Loading the same library
    /// with the type `plugin` writes the same marker.
    public static let marker = "plugin:rocksdb"

    private static let fileName = "libkv_rocksdb.so"

    /// The library's own option declarations, repeated so that a configuration can be checked on a machine without the
    /// library.
    private static let options = [
        OptionDeclaration(
            "cache_bytes", .integer(1 << 20...1 << 46), default: .integer(32 << 20),
            summary: "the size of the block cache"),
        OptionDeclaration(
            "write_buffer_bytes", .integer(1 << 20...1 << 46), default: .integer(64 << 20),
            summary: "the size of a memtable; there are at most two"),
        OptionDeclaration(
            "compression", .choice(["none", "lz4", "zstd"]), default: .string("none"),
            summary: "the compression of new table files"),
    ]

    /// The directories that are searched for the library, in order. Directories relative to the binary come first, so
    /// that an installation prefers its own library: `PREFIX/bin/kv` finds `PREFIX/lib/kvstore`, and a binary in
    /// SwiftPM's `.build/TRIPLE/CONFIGURATION` finds `.build/plugins`. The working directory is never searched.
    /// - Parameter binary: an absolute path without symbolic links.
    public static func directories(binary: String?) -> [String] {
        let parts = binary?.split(separator: "/") ?? []
        func pathFromAncestor(_ levels: Int, _ name: String) -> String {
            "/" + (parts.dropLast(levels) + [name[...]]).joined(separator: "/")
        }
        var nearBinary: [String] = []
        // Only these two layouts are trusted. For a binary in any other location, such as /tmp/x/kv, the directories
        // relative to it could belong to another user.
        if parts.dropLast().last == "bin" { nearBinary.append(pathFromAncestor(2, "lib/kvstore")) }
        if parts.dropLast(3).last == ".build" { nearBinary.append(pathFromAncestor(3, "plugins")) }
        return nearBinary + ["/usr/local/lib/kvstore", "/usr/lib/kvstore"].filter { !nearBinary.contains($0) }
    }

    /// The entry for the registry. Its `open` and `describe` throw `.unsupported` if the library is not installed.
    /// - Parameter directories: where to look for the library; by default, the standard places for this binary.
    public static func factory(searching directories: [String]? = nil) -> BackendFactory {
        // The binary's path is resolved now instead of in `open`, because an upgrade can replace the binary while the
        // process runs.
        let directories = directories ?? self.directories(binary: binaryPath())
        return BackendFactory(
            type: type, summary: "RocksDB, an optional plugin: compact, for data much larger than memory",
            declaring: options,
            describe: { _ throws(StorageError) in
                BackendDescription(durable: try library(in: directories).capabilities.durable)
            },
            open: { context throws(StorageError) in
                for option in options { _ = try option.value(in: context.options) }
                var context = context
                context.options[BackendFactory.libraryOption] = .string(try library(in: directories).name)
                return try PluginBackend(context)
            }
        ).withFiles(.named(["rocksdb"], foreignChildren: RocksDBFiles.foreignNames))
    }

    private static func library(in directories: [String]) throws(StorageError) -> PluginLibrary {
        let candidates: [String] = directories.map { "\($0)/\(fileName)" }
        guard let path = candidates.first(where: { (path: String) in access(path, F_OK) == 0 }) else {
            throw StorageError(
                .unsupported,
                """
                the backend "rocksdb" is not installed; install the package kvstore-rocksdb, or run `make plugins` in \
                the source tree. \(fileName) is not in \(directories.joined(separator: ", "))
                """)
        }
        let library: PluginLibrary
        do {
            library = try PluginLibrary(path)
        } catch {
            throw StorageError(
                .unsupported,
                "cannot load \(path); install the RocksDB version that it was built with, or reinstall kvstore-rocksdb",
                cause: error.cause.isEmpty ? error.message : error.cause)
        }
        guard library.type == type else {
            throw StorageError(
                .unsupported, "\(path) contains the backend \"\(library.type)\"; reinstall kvstore-rocksdb")
        }
        return library
    }

    private static func binaryPath() -> String? {
        guard let path = realpath("/proc/self/exe", nil) else { return nil }
        defer { free(path) }
        return String(cString: path)
    }
}
