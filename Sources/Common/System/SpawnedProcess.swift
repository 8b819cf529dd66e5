import Glibc
import KVProtocols
import Synchronization

/// A new child process in a separate process group. The caller must close both descriptors and wait for the process to
/// exit, for example with `finish`.
package struct SpawnedProcess {
    /// The lock that is held while a process is spawned. Without it, a child could be spawned after another child's
    /// pipe is created but before that pipe is marked close-on-exec, and would inherit the pipe and keep it open.
    private static let spawnLock = Mutex<Void>(())

    package let id: pid_t
    /// The descriptor for writing to the child's standard input.
    package let input: Int32
    /// The descriptor for reading the child's standard output and standard error.
    package let output: Int32

    /// Starts the process.
    /// - Throws: `.io` if the system cannot create the process or a pipe.
    package init(_ executable: String, _ arguments: [String], environment: [String: String]) throws(StorageError) {
        (id, input, output) = try Self.spawnLock.locked { _ throws(StorageError) in
            let input = try Self.makePipe()
            defer { close(input.read) }
            var parentDescriptors = [input.write]
            do throws(StorageError) {
                let output = try Self.makePipe()
                defer { close(output.write) }
                parentDescriptors.append(output.read)
                let id = try Self.spawn(executable, arguments, environment, input: input.read, output: output.write)
                return (id, input.write, output.read)
            } catch {
                for descriptor in parentDescriptors { close(descriptor) }
                throw error
            }
        }
    }

    /// Closes the input, and blocks until the process has exited.
    /// - Returns: the exit status (or 128 plus the signal that killed the process), and the first 64 KiB of output.
    package func finish() throws(StorageError) -> (status: Int32, output: String) {
        close(input)
        defer { close(output) }
        var text: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 64 << 10)
        while case let count = Posix.retrying({ read(output, &chunk, chunk.count) }), count > 0 {
            text += chunk.prefix(min(count, chunk.count - text.count))
        }
        var status: Int32 = 0
        guard Posix.retrying({ Int(waitpid(id, &status, 0)) }) == Int(id) else {
            throw StorageError(.io, "cannot wait for a child process: \(String(cString: strerror(errno)))")
        }
        let signal = status & 0x7F
        return (signal == 0 ? status >> 8 & 0xFF : 128 + signal, String(decoding: text, as: UTF8.self))
    }

    private static func makePipe() throws(StorageError) -> (read: Int32, write: Int32) {
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else {
            throw StorageError(
                .io, "cannot create a pipe for a child process: \(String(cString: strerror(errno)))")
        }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        return (ends[0], ends[1])
    }

    private static func spawn(
        _ executable: String, _ arguments: [String], _ environment: [String: String], input: Int32, output: Int32
    ) throws(StorageError) -> pid_t {
        var actions = posix_spawn_file_actions_t()
        var attributes = posix_spawnattr_t()
        posix_spawn_file_actions_init(&actions)
        posix_spawnattr_init(&attributes)
        defer {
            posix_spawn_file_actions_destroy(&actions)
            posix_spawnattr_destroy(&attributes)
        }
        posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO)
        posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO)
        posix_spawn_file_actions_adddup2(&actions, output, STDERR_FILENO)
        posix_spawnattr_setpgroup(&attributes, 0)
        // Reset the child's signal handling, so that it does not block or ignore the signals that this process does.
        var noSignals = sigset_t()
        var allSignals = sigset_t()
        sigemptyset(&noSignals)
        sigfillset(&allSignals)
        posix_spawnattr_setsigmask(&attributes, &noSignals)
        posix_spawnattr_setsigdefault(&attributes, &allSignals)
        posix_spawnattr_setflags(
            &attributes, Int16(POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
        var argumentPointers = ([executable] + arguments).map { strdup($0) } + [nil]
        var environmentPointers = environment.map { strdup("\($0.key)=\($0.value)") } + [nil]
        defer { for pointer in argumentPointers + environmentPointers { free(pointer) } }
        var process: pid_t = 0
        let result = posix_spawn(&process, executable, &actions, &attributes, &argumentPointers, &environmentPointers)
        guard result == 0 else {
            throw StorageError(.io, "cannot start \(executable): \(String(cString: strerror(result)))")
        }
        return process
    }
}
