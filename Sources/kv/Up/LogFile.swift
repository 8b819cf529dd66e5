import Glibc
import KVServer
import SystemPackage

/// The log of one process, next to its data directory: `data/worker1.log` for `data/worker1`. At 16 MiB it is rotated
/// to `data/worker1.log.1`, so there are at most two files.
///
/// Used by one thread at a time.
final class LogFile {
    static let maximumFileBytes = 16 << 20

    let path: String
    private var descriptor: Int32 = -1
    private var length = 0

    /// Opens the log file, and creates any missing parent directories.
    /// - Throws: `CommandFailure` if the file cannot be written.
    init(path: String) throws(CommandFailure) {
        self.path = path
        try LogFile.createParents(of: path)
        // A full disk does not prevent startup. Logging begins once there is free space.
        guard open() || errno == ENOSPC || errno == EDQUOT else {
            throw CommandFailure(.error, "cannot write the log file \(path): \(Errno(rawValue: errno))")
        }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    /// Appends a line. On a full disk the line is dropped, because logs are less important than data.
    func append(_ line: some StringProtocol) {
        let bytes = Array(line.utf8) + [UInt8(ascii: "\n")]
        if length + bytes.count > LogFile.maximumFileBytes { rotate() }
        if descriptor < 0 { _ = open() }
        guard descriptor >= 0, Terminal.writeAll(bytes, to: descriptor) else { return }
        length += bytes.count
    }

    private func open() -> Bool {
        descriptor = Glibc.open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return false }
        length = max(0, Int(lseek(descriptor, 0, SEEK_END)))
        return true
    }

    private func rotate() {
        if descriptor >= 0 { close(descriptor) }
        rename(path, path + ".1")
        _ = open()
    }

    static func createParents(of path: String) throws(CommandFailure) {
        var directory = ""
        for part in path.split(separator: "/", omittingEmptySubsequences: false).dropLast() {
            directory += part + "/"
            guard directory == "/" || mkdir(directory, 0o700) == 0 || errno == EEXIST else {
                throw CommandFailure(
                    .error, "cannot create the directory \(directory): \(Errno(rawValue: errno))")
            }
        }
    }
}
