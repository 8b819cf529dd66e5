import Glibc

/// Kills a traced worker process at one of its syncs. The next process that opens the files sees the unsynced data,
/// although that data is not on disk.
final class KillObserver: TraceObserver {
    let recorder: DiskRecorder
    /// The zero-based number of the sync at which to kill the worker; `nil` to let it finish.
    private let target: Int?
    private var count = 0
    private var syncsInProgress: [pid_t: Int] = [:]
    /// The threads that are inside a system call that may change files.
    private var changing: Set<pid_t> = []
    /// Maps each sync's number to the index of its event in the trace.
    private(set) var events: [Int: Int] = [:]
    private(set) var hasKilled = false
    /// Whether the trace contains everything that the killed process did.
    private(set) var isComplete = true

    init(_ recorder: DiskRecorder, target: Int?) {
        self.recorder = recorder
        self.target = target
    }

    func willEnter(_ call: SystemCall) -> Intervention {
        _ = recorder.willEnter(call)
        guard !hasKilled else { return .none }
        guard let isWrite = recorder.isSync(call) else {
            if KillObserver.changesFiles(call) { changing.insert(call.thread) }
            return .none
        }
        let number = count
        count += 1
        syncsInProgress[call.thread] = number
        guard number == target else { return .none }
        hasKilled = true
        isComplete = changing.isEmpty
        recorder.ignoresSyncs = true
        return isWrite ? .killAfterCall : .kill
    }

    func didLeave(_ call: SystemCall, result: Int64) {
        changing.remove(call.thread)
        let new = recorder.record(call, result: result)
        // A synchronous write produces two events, and the sync is the second.
        if let number = syncsInProgress.removeValue(forKey: call.thread), !new.isEmpty {
            events[number] = new.endIndex - 1
        }
    }

    private static func changesFiles(_ call: SystemCall) -> Bool {
        switch call.kind {
        case .read, .pread, .readv, .preadv, .getdents, .mmap, .ioctl: false
        default: true
        }
    }
}
