import Dispatch
import Synchronization

/// Runs an actor on a dispatch queue, so that its blocking calls don't hold up the threads that all tasks share.
final class QueueExecutor: SerialExecutor {
    /// How long a job may run before the executor counts as stalled. By then, the sender of a heartbeat has timed out.
    static let stallMilliseconds: UInt64 = 2_000

    private let queue: DispatchQueue
    /// When the current job began, in nanoseconds; 0 between jobs.
    private let busySince = Atomic<UInt64>(0)

    init(label: String) {
        queue = DispatchQueue(label: label)
    }

    /// Whether the current job has taken so long that nothing should wait for it.
    var isStalled: Bool {
        let since: UInt64 = busySince.load(ordering: .relaxed)
        return since > 0 && DispatchTime.now().uptimeNanoseconds >= since + Self.stallMilliseconds * 1_000_000
    }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        queue.async {
            self.busySince.store(DispatchTime.now().uptimeNanoseconds, ordering: .relaxed)
            job.runSynchronously(on: self.asUnownedSerialExecutor())
            self.busySince.store(0, ordering: .relaxed)
        }
    }
}
