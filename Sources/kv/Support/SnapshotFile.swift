import Glibc
import KVEssentials
import KVProtocols
import KVSystem
import SystemPackage

/// The file or stream from which a snapshot is read.
struct SnapshotInput {
    private let file: FileDescriptor
    private let name: String

    /// Opens a file, or standard input for `-`.
    init(_ path: String) throws(CommandFailure) {
        name = path == "-" ? "standard input" : path
        do { file = path == "-" ? .standardInput : try .open(reading: path) } catch {
            throw CommandFailure(.error, "cannot open \(path): \(error)")
        }
    }

    /// Whether the input can be read again; `false` for standard input and for named pipes.
    var canRewind: Bool { file != .standardInput && (try? file.seek(offset: 0, from: .current)) != nil }

    func rewind() throws(CommandFailure) {
        do { try file.seek(offset: 0, from: .start) } catch { throw failure(error) }
    }

    /// Reads up to `count` bytes, and returns an empty array only at the end. The descriptor stays open as long as the
    /// process runs.
    func read(_ count: Int) throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            do { filled = try file.read(into: UnsafeMutableRawBufferPointer(buffer.extracting(..<count))) } catch {
                throw failure(error)
            }
        }
    }

    private func failure(_ error: any Error) -> CommandFailure {
        CommandFailure(.error, "cannot read \(name): \(error)")
    }
}

/// The file or stream to which a snapshot is written. A file gets its final name only when it is complete and durable.
struct SnapshotOutput {
    /// The file being written; `nil` for a stream.
    private let file: FileReplacement?
    private var streamDescriptor = STDOUT_FILENO
    private let path: String

    /// Opens a file, a named pipe or character device, or standard output for `-`. A file must not exist yet, unless
    /// `replacing` is set.
    init(_ path: String, replacing: Bool) throws(CommandFailure) {
        self.path = path
        try OutputLocation.check(path, canStream: true)
        guard path != "-", path != "/dev/stdout" else {
            file = nil
            return
        }
        var status = stat()
        if stat(path, &status) == 0, [S_IFIFO, S_IFCHR].contains(status.st_mode & S_IFMT) {
            file = nil
            streamDescriptor = open(path, O_WRONLY | O_CLOEXEC)
            if streamDescriptor >= 0 { return }
            throw CommandFailure(.error, "cannot open \(path): \(Errno(rawValue: errno))")
        }
        if !replacing, access(path, F_OK) == 0 {
            throw CommandFailure(.error, "\(path) already exists; choose another name or pass --force")
        }
        do throws(StorageError) {
            file = try FileReplacement(path, suffix: FileReplacement.userPathSuffix)
        } catch {
            throw SnapshotOutput.failure(error)
        }
    }

    /// The directory for temporary files. The output file's directory is preferred, because /tmp is often small or in
    /// memory.
    var temporaryDirectory: String {
        if file != nil { return path.lastIndex(of: "/").map { String(path[...$0]) } ?? "." }
        let configured = getenv("TMPDIR").map { String(cString: $0) } ?? ""
        return configured.isEmpty ? "/tmp" : configured
    }

    func write(_ bytes: [UInt8]) throws {
        guard let file else {
            if Terminal.writeAll(bytes, to: streamDescriptor) { return }
            let name = path == "-" ? "standard output" : path
            throw CommandFailure(.error, "cannot write \(name): \(Errno(rawValue: errno))")
        }
        do throws(StorageError) { try file.append(bytes) } catch { throw SnapshotOutput.failure(error) }
    }

    /// Makes the file durable and gives it its final name.
    func finish() throws(CommandFailure) {
        do throws(StorageError) { try file?.commit() } catch { throw SnapshotOutput.failure(error) }
    }

    /// Removes the partial file.
    func abandon() { file?.abandon() }

    private static func failure(_ error: StorageError) -> CommandFailure {
        CommandFailure(.error, "\(error.path): \(error.message)")
    }
}
