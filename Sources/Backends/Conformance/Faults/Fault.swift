import CTrace
import Glibc
import KVProtocols

/// A kind of disk or kernel failure, and the system calls that it affects.
enum FaultKind: String, CaseIterable {
    /// The disk is full: starting at one call, all calls that need space fail until the backend's current operation
    /// ends.
    case diskFull = "full"
    /// Like `diskFull`, but the first failing write is a short write that stores half of its bytes.
    case shortWrite = "cutShort"
    /// One call fails for lack of space, and the next succeeds.
    case diskFullOnce = "fullOnce"
    /// A sync that would have made something durable fails once.
    case failedSync
    /// One call that opens a file fails for lack of file descriptors.
    case outOfDescriptors = "descriptors"
    /// One call that reads a file or lists a directory fails.
    case failedRead
    /// One call that removes a file or directory fails.
    case failedRemoval

    /// The `errno` with which the affected system calls fail.
    var errorNumber: Int32 {
        switch self {
        case .diskFull, .shortWrite, .diskFullOnce: ENOSPC
        case .failedSync, .failedRead, .failedRemoval: EIO
        case .outOfDescriptors: EMFILE
        }
    }

    /// The error codes with which a backend may reject a batch after this fault.
    var allowedErrorCodes: [String] {
        switch self {
        case .diskFull, .shortWrite, .diskFullOnce: ["full", "poisoned"]
        case .failedSync: ["poisoned"]
        case .outOfDescriptors: ["io", "full", "poisoned", "unsupported", "in_use"]
        case .failedRead: ["io", "damaged", "poisoned"]
        case .failedRemoval: ["io", "poisoned"]
        }
    }
}

/// A system call at which a fault can be injected, or at which the worker process can be killed.
struct FaultPoint {
    /// The zero-based number of the call among the candidates: the calls that one kind of fault affects or, for a kill,
    /// the syncs.
    var number: Int
    /// The worker's step at the time of the call, as given by its last mark (progress report).
    var phase: ProgressMark
    var callDescription: String

    /// A key that is equal for similar calls, so that `sample` can include rare kinds of calls. It consists of the
    /// system call, the file's directory and the suffix of the file's name.
    var similarityKey: String {
        let parts = callDescription.split(separator: "/", omittingEmptySubsequences: false)
        let name = parts.last ?? ""
        let suffix = name.lastIndex { $0 == "-" || $0 == "." }.map { name[$0...] } ?? ""
        return (callDescription.split(separator: " ").prefix(1) + parts.dropLast() + [suffix.prefix(12)]).joined(
            separator: "/")
    }

    /// Chooses at most `maximumCount` points at random, spread over the groups of similar calls.
    static func sample(of points: [FaultPoint], atMost maximumCount: Int, seed: UInt64) -> [FaultPoint] {
        guard points.count > maximumCount else { return points }
        var random = SplitMix64(seed: seed)
        var groups = Dictionary(grouping: points, by: \.similarityKey).sorted {
            ($0.value.count, $0.key) < ($1.value.count, $1.key)
        }.map(\.value)
        var result: [FaultPoint] = []
        while result.count < maximumCount {
            for index in groups.indices where !groups[index].isEmpty && result.count < maximumCount {
                result.append(groups[index].remove(at: random.below(groups[index].count)))
            }
        }
        return result.sorted { $0.number < $1.number }
    }
}

/// Counts the system calls that one kind of fault affects in a worker's data directory, and makes selected calls fail.
final class FaultObserver: TraceObserver {
    let recorder: DiskRecorder
    private let kind: FaultKind
    /// The zero-based number of the call to fail; `nil` to inject no fault.
    private let target: Int?
    /// All calls that could be made to fail.
    private(set) var points: [FaultPoint] = []
    /// Maps the `FaultPoint.number` of each sync call to the index of its event in the trace.
    private(set) var syncEventIndexes: [Int: Int] = [:]
    private(set) var injectedPoint: FaultPoint?
    /// The `FaultPoint.number` of the sync call that each thread is currently in.
    private var syncsInProgress: [pid_t: Int] = [:]
    private var isDiskFull = false

    init(_ recorder: DiskRecorder, _ kind: FaultKind, target: Int?) {
        self.recorder = recorder
        self.kind = kind
        self.target = target
    }

    func willEnter(_ call: SystemCall) -> Intervention {
        _ = recorder.willEnter(call)
        guard isAffected(call), let phase else { return .none }
        let point = FaultPoint(number: points.count, phase: phase, callDescription: "\(call.kind)\(describeFile(call))")
        if kind == .failedSync { syncsInProgress[call.thread] = points.count }
        points.append(point)
        if isDiskFull { return .fail(kind.errorNumber) }
        guard point.number == target else { return .none }
        injectedPoint = point
        // The data of a failed synchronous write is visible but not on disk, as when the device fails after the kernel
        // has copied the data.
        if kind == .failedSync, recorder.classifySync(call) == true { return .failAfterCall(kind.errorNumber) }
        isDiskFull = kind == .diskFull || kind == .shortWrite
        if kind == .shortWrite, call.kind == .write || call.kind == .pwrite, call.intArgument(2) > 1 {
            return .shorten(call.intArgument(2) / 2)
        }
        return .fail(kind.errorNumber)
    }

    func didLeave(_ call: SystemCall, result: Int64) {
        let newEvents = recorder.record(call, result: result)
        // A synchronous write produces two events, and the sync is the second.
        if let point = syncsInProgress.removeValue(forKey: call.thread), !newEvents.isEmpty {
            syncEventIndexes[point] = newEvents.endIndex - 1
        }
        // A simulated full disk lasts only until the backend's current operation fails or succeeds.
        if isDiskFull, case .mark(let mark)? = newEvents.last {
            switch mark {
            case .rejected, .acknowledged, .opened, .closed, .finishedReading: isDiskFull = false
            default: break
            }
        }
    }

    /// The worker's current step, as given by its last mark (progress report). `nil` if no fault may be injected now,
    /// for example while the worker checks the effect of a fault.
    private var phase: ProgressMark? {
        for event in recorder.trace.events.reversed() {
            guard case .mark(let mark) = event else { continue }
            switch mark {
            case .applying, .opening, .closing: return mark
            case .reading: return kind == .outOfDescriptors || kind == .failedRead ? mark : nil
            case .note: continue
            default: return nil
            }
        }
        return nil
    }

    /// A space followed by the path of the file that a call affects; empty if there is no such file. The text becomes
    /// part of `FaultPoint.callDescription`, from which `FaultPoint.similarityKey` is derived.
    private func describeFile(_ call: SystemCall) -> String {
        let directoryEntry: (directory: DiskObjectID, name: String)?
        switch call.kind {
        case .open, .creat, .rename, .mkdir, .link, .unlink, .rmdir, .setxattr:
            directoryEntry = recorder.directoryEntry(call, pathArgument: 0)
        case .openat, .openat2, .renameat, .renameat2, .mkdirat, .linkat, .unlinkat:
            directoryEntry = recorder.directoryEntry(call, pathArgument: 1, baseArgument: 0)
        default:
            return recorder.objectOfDescriptorArgument(call, 0).flatMap { recorder.trace.paths[$0] }.map { " \($0)" }
                ?? ""
        }
        guard let directoryEntry else { return "" }
        return " \(recorder.path(directoryEntry.directory, directoryEntry.name))"
    }

    private func isAffected(_ call: SystemCall) -> Bool {
        // After a short write, every call that needs space fails.
        let kind = kind == .diskFullOnce || kind == .shortWrite && isDiskFull ? .diskFull : kind
        switch (kind, call.kind) {
        case (.diskFull, .write), (.diskFull, .pwrite), (.diskFull, .writev), (.diskFull, .pwritev),
            (.diskFull, .pwritev2),
            (.diskFull, .fsetxattr), (.diskFull, .fallocate), (.shortWrite, .write), (.shortWrite, .pwrite):
            return recorder.objectOfDescriptorArgument(call, 0) != nil
                && call.int32Argument(0) != WorkerProcess.markDescriptor
        case (.diskFull, .ftruncate):
            return recorder.objectOfDescriptorArgument(call, 0) != nil && call.intArgument(1) > 0
        case (.diskFull, .open), (.diskFull, .openat), (.diskFull, .creat): return isCreation(call)
        case (.diskFull, .mkdir), (.diskFull, .rename), (.diskFull, .link), (.diskFull, .setxattr):
            return recorder.isInStoreDirectory(call, pathArgument: 0)
        case (.diskFull, .mkdirat), (.diskFull, .renameat), (.diskFull, .renameat2), (.diskFull, .linkat):
            return recorder.isInStoreDirectory(call, pathArgument: 1, baseArgument: 0)
        // `sync()` cannot return an error.
        case (.failedSync, let name) where name != .sync: return recorder.classifySync(call) != nil
        case (.failedRead, .read), (.failedRead, .pread), (.failedRead, .readv), (.failedRead, .preadv),
            (.failedRead, .getdents):
            return recorder.objectOfDescriptorArgument(call, 0) != nil
        case (.failedRemoval, .unlink), (.failedRemoval, .rmdir):
            return recorder.isInStoreDirectory(call, pathArgument: 0)
        case (.failedRemoval, .unlinkat): return recorder.isInStoreDirectory(call, pathArgument: 1, baseArgument: 0)
        case (.outOfDescriptors, .open), (.outOfDescriptors, .creat):
            return recorder.isInStoreDirectory(call, pathArgument: 0)
        case (.outOfDescriptors, .openat), (.outOfDescriptors, .openat2):
            return recorder.isInStoreDirectory(call, pathArgument: 1, baseArgument: 0)
        default: return false
        }
    }

    private func isCreation(_ call: SystemCall) -> Bool {
        let hasDirectoryArgument = call.kind == .openat
        let flags = call.kind == .creat ? O_CREAT : call.int32Argument(hasDirectoryArgument ? 2 : 1)
        guard flags & O_CREAT != 0,
            let directoryEntry = recorder.directoryEntry(
                call, pathArgument: hasDirectoryArgument ? 1 : 0, baseArgument: hasDirectoryArgument ? 0 : nil)
        else { return false }
        return !recorder.hasEntry(directoryEntry.directory, directoryEntry.name)
    }
}
