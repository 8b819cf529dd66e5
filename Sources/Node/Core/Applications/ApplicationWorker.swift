import KVProtocols
import KVReplication
import KVStorage
import KVSystem

/// A thread for the long-running work of a `PartitionApplication`. Only the node's core (its event loop) may access the
/// storage, so each read is a round trip to the core.
final class ApplicationWorker: PartitionReader, Sendable {
    /// A function that schedules a closure to run on the core's event loop. The closure receives `nil` if the core has
    /// stopped.
    typealias Mailbox = @Sendable (@escaping @Sendable (NodeCore?) -> Void) -> Void

    /// `@unchecked Sendable` is safe because callers of `ApplicationHost.offload` must not touch the state that `work`
    /// uses until `completion` runs.
    private struct Job: @unchecked Sendable {
        let id: UInt64
        let work: (any PartitionReader) -> Void
        let completion: () -> Void
    }

    private struct State {
        var jobs: [Job] = []
        var isStopped = false
        var lastID: UInt64 = 0
        var runningID: UInt64 = 0
        /// Whether each unfinished job is cancelled, by job ID.
        var isCancelledByJobID: [UInt64: Bool] = [:]
    }

    private let partition: PartitionID
    private let clock: NodeClock
    private let mailbox: Mailbox
    private let state = Monitor(State())

    init(_ partition: PartitionID, clock: NodeClock, mailbox: @escaping Mailbox) throws(StorageError) {
        self.partition = partition
        self.clock = clock
        self.mailbox = mailbox
        try WorkerThread.detach("kv-application") { [self] in runJobs() }
    }

    /// Queues a job. Returns a function that cancels the job, which makes its further reads throw.
    func run(_ work: @escaping (any PartitionReader) -> Void, then completion: @escaping () -> Void) -> () -> Void {
        let id = state.update { state in
            state.lastID += 1
            state.jobs.append(Job(id: state.lastID, work: work, completion: completion))
            state.isCancelledByJobID[state.lastID] = false
            return state.lastID
        }
        return { [state] in state.update { if $0.isCancelledByJobID[id] != nil { $0.isCancelledByJobID[id] = true } } }
    }

    /// Makes the thread exit after it has run the queued jobs.
    func stop() { state.update { $0.isStopped = true } }

    private func runJobs() {
        while true {
            let jobs = state.wait { $0.jobs.isEmpty && !$0.isStopped ? nil : exchange(&$0.jobs, with: []) }
            guard !jobs.isEmpty else { return }
            for job in jobs {
                state.update { $0.runningID = job.id }
                job.work(self)
                state.update { $0.isCancelledByJobID[job.id] = nil }
                mailbox { if $0 != nil { job.completion() } }
            }
        }
    }

    // MARK: PartitionReader

    var monotonicMilliseconds: UInt64 { clock.monotonicMilliseconds() }

    func read(_ keys: [Key]) throws -> [Record?] {
        try checkCancellation()
        guard !keys.isEmpty else { return [] }
        return try readOnCore { [partition] reads, finish in reads.read(partition, keys, completion: finish) }
    }

    func keys(prefix: [UInt8], after: Key?, limit: Int, liveAt wallTime: UInt64) throws -> (
        keys: [Key], resumeAfter: Key?
    )? {
        try checkCancellation()
        let request = ListRequest(keysWith: prefix, after: after, limit: limit)
        return try readOnCore { [partition] reads, finish in
            reads.list(partition, request, liveAt: wallTime, completion: finish)
        }
    }

    private func checkCancellation() throws {
        if state.update({ $0.isCancelledByJobID[$0.runningID] == true }) { throw CancellationError() }
    }

    private func readOnCore<Value: Sendable>(
        _ start: @escaping @Sendable (LocalReads, @escaping (Result<Value, StorageError>) -> Void) -> Void
    ) throws -> Value {
        let result = Monitor<Result<Value, StorageError>?>(nil)
        mailbox { core in
            guard let core else { return result.update { $0 = .failure(CoreLoop.stoppedError) } }
            start(core.reads) { value in result.update { $0 = value } }
        }
        return try result.wait { $0 }.get()
    }
}
