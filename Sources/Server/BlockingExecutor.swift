import Dispatch

/// Runs a task's jobs on a thread outside Swift's shared pool. Opening a node's data can block for minutes, and the
/// pool has only one thread per core for the whole program.
package final class BlockingExecutor: TaskExecutor {
    private let queue = DispatchQueue(label: "kv-blocking")

    package init() {}

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
