import KVProtocols
import KVSystem

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The source of a snapshot.
struct SnapshotInput {
    private let descriptor: Int32
    private let name: String

    /// A file, or standard input for `-`.
    init(_ path: String) throws(CommandFailure) {
        if path == "-" {
            (descriptor, name) = (STDIN_FILENO, "standard input")
            return
        }
        name = path
        descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            throw CommandFailure(.error, "cannot open \(path): \(String(cString: strerror(errno)))")
        }
    }

    /// Reads up to `count` bytes, and none only at the end. The descriptor stays open as long as the process runs.
    func read(_ count: Int) throws -> [UInt8] {
        let descriptor = descriptor
        var failure: Int32 = 0
        let bytes = [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            var result = 0
            repeat {
                #if canImport(Glibc)
                result = Glibc.read(descriptor, buffer.baseAddress, count)
                #else
                result = Darwin.read(descriptor, buffer.baseAddress, count)
                #endif
            } while result < 0 && errno == EINTR
            if result < 0 { failure = errno }
            filled = max(0, result)
        }
        guard failure == 0 else {
            throw CommandFailure(.error, "cannot read \(name): \(String(cString: strerror(failure)))")
        }
        return bytes
    }
}

/// The target of a snapshot: a file that gets its name only when it is complete and durable.
struct SnapshotOutput {
    /// `nil` for standard output.
    private let file: FileReplacement?

    /// A file that does not exist yet, or standard output for `-`.
    init(_ path: String, replacing: Bool) throws(CommandFailure) {
        guard path != "-" else {
            file = nil
            return
        }
        if !replacing, access(path, F_OK) == 0 {
            throw CommandFailure(.error, "\(path) already exists; choose another name or pass --replace")
        }
        do throws(StorageError) {
            file = try FileReplacement(path, suffix: ".part")
        } catch {
            throw SnapshotOutput.failure(error)
        }
    }

    func write(_ bytes: [UInt8]) throws {
        guard let file else {
            if Terminal.writeAll(bytes, to: STDOUT_FILENO) { return }
            throw CommandFailure(.error, "cannot write standard output: \(String(cString: strerror(errno)))")
        }
        do throws(StorageError) { try file.append(bytes) } catch { throw SnapshotOutput.failure(error) }
    }

    /// Makes the file durable and gives it its name.
    func finish() throws(CommandFailure) {
        do throws(StorageError) { try file?.commit() } catch { throw SnapshotOutput.failure(error) }
    }

    /// Removes the partial file.
    func abandon() { file?.abandon() }

    private static func failure(_ error: StorageError) -> CommandFailure {
        CommandFailure(.error, "\(error.path): \(error.message)")
    }
}
