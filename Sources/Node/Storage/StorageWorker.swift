import KVProtocols

/// Background work that is divided into steps, such as the journal's or the flusher's. A dedicated thread usually runs
/// the steps. A simulation runs the steps of all workers itself, one at a time and in random order.
protocol StorageWorker: AnyObject, Sendable {
    /// Does the next piece of work, if there is any, without waiting.
    func step() -> WorkerStep
    /// Returns when there may be work.
    func waitForWork()
    /// Returns when it is time to retry or to stop.
    func waitForRetry()
}

enum WorkerStep {
    case worked
    /// Nothing to do.
    case idle
    /// Something failed and must be retried after a while.
    case retryLater
    /// There are no further steps.
    case ended
}

extension StorageWorker {
    /// The body of the worker's thread.
    func run() {
        while true {
            switch step() {
            case .worked: break
            case .idle: waitForWork()
            case .retryLater: waitForRetry()
            case .ended: return
            }
        }
    }

    /// Runs steps until there is nothing to do, a step must be retried later, or the worker has ended.
    func runWhileBusy() {
        while case .worked = step() {}
    }
}

/// Selects how the steps of a storage's workers are run.
enum WorkerDriver: Sendable {
    /// Each worker has its own operating system thread.
    case threads
    /// The code that created the storage runs the steps, on the thread that uses the storage. The workers make no
    /// progress between those calls.
    case caller
}
