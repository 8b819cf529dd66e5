import Glibc
import KVBackends
import KVProtocols
import KVStorage

/// Notices output that would land in a data directory, as a relative path does in the container image.
enum OutputLocation {
    /// Warns if the file is in a data directory. Scripts may rely on writing there, so that is not an error.
    /// - Parameter canStream: whether the command writes to standard output for the path `-`.
    /// - Throws: if the file would replace one of the store's own.
    static func check(_ path: String, canStream: Bool = false) throws(CommandFailure) {
        let isStream: Bool = canStream && ["-", "/dev/stdout"].contains(path)
        let file: String = DataDirectory.canonicalPath(of: isStream ? "/dev/stdout" : path)
        guard let directory = DataDirectory.enclosingDirectory(of: file) else { return }
        let advice: String =
            canStream && !isStream
            ? "Write it to another disk. In a container, pass - as the file, and redirect the output on the host"
            : "Write it outside that directory"
        if !isStream, access(file, F_OK) == 0, try belongsToStore(file, in: directory) {
            throw CommandFailure(.error, "\(file) is part of the stored data in \(directory). \(advice)")
        }
        Output.note("warning: \(file) is in the data directory \(directory), and would be lost with it. \(advice)")
    }

    private static func belongsToStore(_ file: String, in directory: String) throws(CommandFailure) -> Bool {
        let relativePath = file.utf8.dropFirst(directory.utf8.count + 1)
        let name = String(decoding: relativePath.prefix { $0 != UInt8(ascii: "/") }, as: UTF8.self)
        if name == ".kv" || name.hasPrefix(".backend") { return true }
        do throws(StorageError) {
            guard let marker = try FolderMarker.type(of: directory) else { return false }
            return try BackendRegistry.files(marker: marker).includes(name, in: directory)
        } catch {
            throw CommandFailure(.error, "cannot tell whether \(file) is part of the stored data: \(error)")
        }
    }
}
