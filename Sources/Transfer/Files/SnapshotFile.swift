import Glibc
import KVEssentials
import KVProtocols
package import KVSnapshot
import KVSystem
import SystemPackage

/// The file or stream from which a snapshot is read.
package final class SnapshotInput {
    private let file: FileDescriptor
    let name: String

    /// Opens a file, or standard input for `-`.
    package init(_ path: String) throws(TransferError) {
        name = path == "-" ? "standard input" : path
        do { file = path == "-" ? .standardInput : try .open(reading: path) } catch {
            throw TransferError(.error, "cannot open \(path): \(error)")
        }
    }

    deinit { if file != .standardInput { try? file.close() } }

    /// Whether the input can be read again; `false` for standard input and for named pipes.
    var canRewind: Bool { file != .standardInput && (try? file.seek(offset: 0, from: .current)) != nil }

    func rewind() throws(TransferError) {
        do { try file.seek(offset: 0, from: .start) } catch { throw failure(error) }
    }

    /// Reads up to `count` bytes, and returns an empty array only at the end.
    package func read(_ count: Int) throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            do { filled = try file.read(into: UnsafeMutableRawBufferPointer(buffer.extracting(..<count))) } catch {
                throw failure(error)
            }
        }
    }

    /// Returns a reader. A pipe in format 2 is copied to `TMPDIR` once its records are needed.
    package func reader() throws -> SnapshotReader {
        guard canRewind else {
            let spool = Spool(in: ProcessEnvironment.temporaryDirectory, setting: "TMPDIR")
            return try SnapshotReader(read: read, revisit: .copy(spool))
        }
        return try SnapshotReader(rewinding: file, read: read)
    }

    /// Like `reader()`, for a caller that reports no progress of its own while it reads.
    package func reader(report: @escaping (TransferEvent) -> Void) throws -> SnapshotReader {
        var reader: SnapshotReader = try reader()
        reader.progress = { report(.loaded(bytes: $0)) }
        return reader
    }

    private func failure(_ error: any Error) -> TransferError {
        TransferError(.error, "cannot read \(name): \(error)")
    }
}

extension SnapshotReader {
    /// Reads a seekable file from its beginning.
    init(rewinding file: FileDescriptor, read: @escaping (Int) throws -> [UInt8]) throws {
        try file.seek(offset: 0, from: .start)
        try self.init(
            read: read,
            revisit: .input { range in
                try file.seek(offset: Int64(range.lowerBound), from: .start)
                return try file.read(upTo: range.count)
            })
    }
}

/// The file or stream to which a snapshot is written. A file gets its final name only when it is complete and durable.
package struct SnapshotOutput {
    /// The file being written; `nil` for a stream.
    private let file: FileReplacement?
    private var streamDescriptor = STDOUT_FILENO
    private let path: String

    /// Opens a file, a named pipe or character device, or standard output for `-`. A file must not exist yet, unless
    /// `replacing` is set.
    package init(_ path: String, replacing: Bool) throws(TransferError) {
        self.path = path
        try OutputLocation.check(path, canStream: true)
        guard path != "-", path != "/dev/stdout" else {
            file = nil
            return
        }
        var status = stat()
        let type: mode_t? = stat(path, &status) == 0 ? status.st_mode & S_IFMT : nil
        guard type != S_IFDIR else {
            throw TransferError(.error, "\(path) is a directory; add the name of the file to write")
        }
        if type == S_IFIFO || type == S_IFCHR {
            file = nil
            streamDescriptor = open(path, O_WRONLY | O_CLOEXEC)
            if streamDescriptor >= 0 { return }
            throw TransferError(.error, "cannot open \(path): \(Errno(rawValue: errno))")
        }
        if !replacing, access(path, F_OK) == 0 {
            throw TransferError(.error, "\(path) already exists; choose another name or pass --force")
        }
        do throws(StorageError) {
            file = try FileReplacement(sharedPath: path, replacing: replacing)
        } catch {
            throw SnapshotOutput.failure(error)
        }
    }

    /// The directory for temporary files. The output file's directory is preferred, because /tmp is often small or in
    /// memory.
    var temporaryDirectory: String {
        if file != nil { return path.lastIndex(of: "/").map { String(path[...$0]) } ?? "." }
        return ProcessEnvironment.temporaryDirectory
    }

    /// Writes to the stream, from any thread; `nil` for a file.
    var stream: (@Sendable ([UInt8]) throws -> Void)? {
        guard file == nil else { return nil }
        return { [streamDescriptor, path] bytes in
            if Terminal.writeAll(bytes, to: streamDescriptor) { return }
            let name = path == "-" ? "standard output" : path
            throw TransferError(.error, "cannot write \(name): \(Errno(rawValue: errno))")
        }
    }

    package func write(_ bytes: [UInt8]) throws {
        try stream?(bytes)
        do throws(StorageError) { try file?.append(bytes) } catch { throw SnapshotOutput.failure(error) }
    }

    /// Makes the file durable and gives it its final name.
    package func finish() throws(TransferError) {
        do throws(StorageError) { try file?.commit() } catch { throw SnapshotOutput.failure(error) }
    }

    /// Like `finish`. If there is a `gap`, the content replaces no file, because that may be the last good backup.
    /// - Returns: the `gap`, which names the file if it has got another name.
    func finish(despite gap: TransferError?) throws(TransferError) -> TransferError? {
        guard var gap else {
            try finish()
            return nil
        }
        do throws(StorageError) {
            if let name = try file?.commitAsNew(fallbackSuffix: "incomplete"), name != path {
                gap.message += "\n\(path) is unchanged, and the new file is saved as \(name)"
            }
            return gap
        } catch {
            throw SnapshotOutput.failure(error)
        }
    }

    /// Removes the partial file.
    package func abandon() { file?.abandon() }

    private static func failure(_ error: StorageError) -> TransferError {
        let advice: String = error.cause == "EEXIST" ? "; choose another name or pass --force" : ""
        return TransferError(.error, "\(error.path): \(error.message)\(advice)")
    }
}
