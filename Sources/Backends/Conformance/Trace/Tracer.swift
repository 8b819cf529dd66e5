import CTrace
import Glibc

/// Stops every thread of a worker process at each system call, passes the call to an observer, and applies the
/// observer's `Intervention`. Everything runs on one thread, because the kernel accepts ptrace requests only from the
/// thread that attached.
final class Tracer {
    private let observer: any TraceObserver
    private var processID: pid_t = 0
    private var pausedThreads: [pid_t] = []
    private var callsInProgress: [pid_t: (call: SystemCall, intervention: Intervention)] = [:]

    init(_ observer: any TraceObserver) { self.observer = observer }

    /// Traces the worker from its first instruction after `WorkerProcess.startJob` until it exits.
    /// - Throws: `ConformanceSkip` if the system does not permit tracing.
    func run(_ worker: WorkerProcess) throws -> WorkerExit {
        processID = worker.processID
        let code = kv_trace_seize(processID)
        guard code == 0 else {
            worker.kill()
            throw ConformanceSkip(
                """
                this process is not permitted to trace the worker (\(String(cString: strerror(code)))); allow \
                ptrace (in a container, add the SYS_PTRACE capability)
                """)
        }
        guard kv_trace_interrupt(worker.processID) == 0 else {
            worker.kill()
            throw ConformanceSkip("cannot stop the worker")
        }
        var isBeforeFirstStop = true
        while true {
            var status: Int32 = 0
            let thread = waitpid(-1, &status, Int32(KV_WAIT_ALL_KINDS | KV_WAIT_OWN_THREAD))
            if thread < 0 {
                if errno == EINTR { continue }
                throw ConformanceFailure("cannot wait for the worker: \(String(cString: strerror(errno)))")
            }
            if status & 0x7F != 0x7F {
                callsInProgress[thread] = nil
                if thread == worker.processID { return WorkerExit(status: status) }
                continue
            }
            try handleStop(thread, status)
            if !pausedThreads.isEmpty, !observer.isPausing {
                for thread in pausedThreads { requireSuccess(kv_trace_resume(thread, 0)) }
                pausedThreads = []
            }
            // Start the worker only after its first stop, so that no call is missed.
            if isBeforeFirstStop {
                isBeforeFirstStop = false
                worker.startJob()
            }
        }
    }

    /// Handles a ptrace stop (a system call, a group-stop or a signal), and resumes the thread unless it must stay
    /// stopped.
    private func handleStop(_ thread: pid_t, _ status: Int32) throws {
        let signal = status >> 8 & 0xFF
        let event = status >> 16
        var signalToDeliver: Int32 = 0
        if signal == SIGTRAP | 0x80 {
            if try handleCall(thread) == .pause { return pausedThreads.append(thread) }
        } else if event == 128, signal != SIGTRAP {
            return requireSuccess(kv_trace_listen(thread))
        } else if event == 0 {
            signalToDeliver = signal
        }
        requireSuccess(kv_trace_resume(thread, signalToDeliver))
    }

    /// Traps if a ptrace request failed. Tolerates `ESRCH`: a thread that has been killed can no longer be controlled,
    /// and its exit is reported next.
    private func requireSuccess(_ code: Int32) {
        precondition(code == 0 || code == ESRCH, "ptrace: \(String(cString: strerror(code)))")
    }

    /// Handles a thread's stop at the entry (`operation` 1) or exit (`operation` 2) of a system call.
    /// - Returns: the observer's intervention, if the thread is entering a call.
    @discardableResult
    private func handleCall(_ thread: pid_t) throws -> Intervention {
        var stop = kv_trace_stop()
        let code = kv_trace_look(thread, &stop)
        if code == ESRCH { return .none }
        guard code == 0 else {
            throw ConformanceSkip("tracing system calls requires Linux 5.3 or later")
        }
        if stop.operation == 1 {
            let kind = CallKind(rawValue: kv_call_of(stop.number)) ?? .other
            guard kind != .other else { return .none }
            let (a, b, c, d, e, f) = stop.arguments
            let call = SystemCall(thread: thread, kind: kind, arguments: [a, b, c, d, e, f])
            let intervention = observer.willEnter(call)
            switch intervention {
            case .none, .failAfterCall, .killAfterCall, .pause: break
            case .kill: kill(processID, SIGKILL)
            case .fail: requireSuccess(kv_trace_skip(thread))
            case .shorten(let count): requireSuccess(kv_trace_set_count(thread, UInt64(count)))
            }
            callsInProgress[thread] = (call, intervention)
            return intervention
        } else if stop.operation == 2, let (call, intervention) = callsInProgress.removeValue(forKey: thread) {
            var result = stop.result
            switch intervention {
            case .fail(let code), .failAfterCall(let code):
                result = -Int64(code)
                requireSuccess(kv_trace_set_result(thread, result))
            default: break
            }
            observer.didLeave(call, result: result)
            if intervention == .killAfterCall { kill(processID, SIGKILL) }
        }
        return .none
    }
}

/// Reads the memory of a stopped thread, and resolves the paths and descriptors in its arguments.
struct Tracee {
    let thread: pid_t

    /// Reads `count` bytes of the thread's memory, or fewer if the rest is not mapped.
    func bytes(at address: UInt64, count: Int) -> [UInt8] {
        guard count > 0 else { return [] }
        return [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            filled = max(0, Int(kv_trace_copy(thread, address, buffer.baseAddress, UInt64(count))))
        }
    }

    /// Reads a NUL-terminated string of at most 4 KiB.
    func text(at address: UInt64) -> String {
        var result: [UInt8] = []
        // Reads only to the end of each page, because the next page may not be mapped.
        while result.count < 4096 {
            let position = address + UInt64(result.count)
            let part = bytes(at: position, count: 4096 - Int(position % 4096))
            if part.isEmpty { break }
            if let end = part.firstIndex(of: 0) { return String(decoding: result + part[..<end], as: UTF8.self) }
            result += part
        }
        return String(decoding: result, as: UTF8.self)
    }

    /// Concatenates the buffers of an `iovec` array, up to `limit` bytes.
    func readVectors(_ vector: UInt64, _ bufferCount: Int, limit: Int) -> [UInt8] {
        let entries = bytes(at: vector, count: bufferCount * 16)
        var result: [UInt8] = []
        for index in 0..<entries.count / 16 where result.count < limit {
            let (base, length) = entries.withUnsafeBytes {
                (
                    $0.loadUnaligned(fromByteOffset: index * 16, as: UInt64.self),
                    $0.loadUnaligned(fromByteOffset: index * 16 + 8, as: UInt64.self)
                )
            }
            result += bytes(at: base, count: min(Int(length), limit - result.count))
        }
        return result
    }

    func uint64(at address: UInt64) -> UInt64 {
        let found = bytes(at: address, count: 8)
        return found.count == 8 ? found.withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) } : 0
    }

    /// A path through which the tracer can access the descriptor's file.
    func path(of descriptor: Int32) -> String { "/proc/\(thread)/fd/\(descriptor)" }

    /// Converts a path that the thread uses into a path through which the tracer can access the same file.
    func path(_ path: String, from descriptor: Int32) -> String {
        if path.hasPrefix("/") { return path }
        return (descriptor == AT_FDCWD ? "/proc/\(thread)/cwd" : self.path(of: descriptor)) + "/" + path
    }

    /// The position and flags of an open file; `nil` if they cannot be read.
    func positionAndFlags(of descriptor: Int32) -> (position: Int, flags: Int32)? {
        guard let file = fopen("/proc/\(thread)/fdinfo/\(descriptor)", "r") else { return nil }
        defer { fclose(file) }
        var buffer = [UInt8](repeating: 0, count: 256)
        let count = fread(&buffer, 1, buffer.count, file)
        let lines = String(decoding: buffer[..<count], as: UTF8.self).split(separator: "\n")
        func field(_ name: String, _ radix: Int) -> Int? {
            lines.first { $0.hasPrefix(name) }.flatMap {
                Int($0.dropFirst(name.count).drop { $0 == "\t" || $0 == " " }, radix: radix)
            }
        }
        guard let position = field("pos:", 10), let flags = field("flags:", 8) else { return nil }
        return (position, Int32(truncatingIfNeeded: flags))
    }
}
