import Glibc

/// Kills a traced worker process at one of its syncs. The next process that opens the files sees the unsynced data,
/// although that data is not on disk.
final class KillObserver: TraceObserver {
    let recorder: DiskRecorder
    /// The zero-based number of the sync at which to kill the worker; `nil` to let it finish.
    private let targetSyncNumber: Int?
    private var syncCount = 0
    /// The number of the sync that each thread is currently in.
    private var syncsInProgress: [pid_t: Int] = [:]
    /// The threads that are inside a system call that may change files.
    private var threadsChangingFiles: Set<pid_t> = []
    /// Maps each sync's number to the index of its event in the trace.
    private(set) var syncEventIndexes: [Int: Int] = [:]
    private(set) var hasKilled = false
    /// Whether the trace contains everything that the killed process did.
    private(set) var isTraceComplete = true

    init(_ recorder: DiskRecorder, targetSyncNumber: Int?) {
        self.recorder = recorder
        self.targetSyncNumber = targetSyncNumber
    }

    func willEnter(_ call: SystemCall) -> Intervention {
        _ = recorder.willEnter(call)
        guard !hasKilled else { return .none }
        guard let isSynchronousWrite = recorder.classifySync(call) else {
            if KillObserver.changesFiles(call) { threadsChangingFiles.insert(call.thread) }
            return .none
        }
        let number = syncCount
        syncCount += 1
        syncsInProgress[call.thread] = number
        guard number == targetSyncNumber else { return .none }
        hasKilled = true
        isTraceComplete = threadsChangingFiles.isEmpty
        recorder.ignoresSyncs = true
        return isSynchronousWrite ? .killAfterCall : .kill
    }

    func didLeave(_ call: SystemCall, result: Int64) {
        threadsChangingFiles.remove(call.thread)
        let newEvents = recorder.record(call, result: result)
        // A synchronous write produces two events, and the sync is the second.
        if let number = syncsInProgress.removeValue(forKey: call.thread), !newEvents.isEmpty {
            syncEventIndexes[number] = newEvents.endIndex - 1
        }
    }

    private static func changesFiles(_ call: SystemCall) -> Bool {
        switch call.kind {
        case .read, .pread, .readv, .preadv, .getdents, .mmap, .ioctl: false
        default: true
        }
    }
}
