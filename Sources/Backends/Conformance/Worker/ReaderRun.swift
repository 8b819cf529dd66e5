import Glibc
import KVProtocols
import Synchronization

/// Runs in the worker: reads repeatedly, and marks each round, while another thread applies a workload.
struct ReaderRun {
    let job: WorkerJob
    let factory: BackendFactory

    func run() throws {
        let workload = Workload(seed: job.seed, isLong: job.isLong)
        let backend = try job.open(factory)
        try backend.apply(workload.batches[0])
        let isDone = Atomic<Bool>(false)
        try Threads.run([
            {
                defer { isDone.store(true, ordering: .releasing) }
                try ReaderRun.markingFailure {
                    for (number, batch) in workload.batches.enumerated().dropFirst() {
                        Mark.begin(number).write()
                        try backend.apply(batch)
                        Mark.acknowledged(number).write()
                    }
                }
            },
            {
                try ReaderRun.markingFailure {
                    let start = ContinuousClock.now
                    while !isDone.load(ordering: .acquiring) {
                        try ReaderRun.beginRound(after: ContinuousClock.now - start)
                        try ReaderRun.read(backend, workload.keys)
                        Mark.read.write()
                    }
                }
            },
        ])
        try backend.close()
        Mark.finished.write()
    }

    /// Runs `body`, and writes a `failed` mark as soon as it throws, because the other thread may be waiting for this
    /// thread.
    private static func markingFailure(_ body: () throws -> Void) throws {
        do {
            try body()
        } catch {
            Mark.failed("\(error)").write()
            throw error
        }
    }

    /// Restarts the alarm, which terminates the process if this round blocks on the disk. The total run time depends on
    /// the machine, so the limit on the total only detects batches that never finish.
    private static func beginRound(after duration: Duration) throws {
        guard duration < .seconds(Int64(WorkerJob.Kind.workload.timeoutSeconds)) else {
            throw ConformanceFailure(
                """
                the batches took more than \(duration.components.seconds) s although concurrent reads made \
                progress: the backend or the machine is stalled
                """)
        }
        alarm(WorkerJob.Kind.readers.timeoutSeconds)
        Mark.reading.write()
    }

    /// Makes every call that may run concurrently with `apply`.
    private static func read(_ backend: any StorageBackend, _ keys: [Key]) throws {
        for key in keys.prefix(8) {
            _ = try backend.read(key.partition, key)
            _ = try backend.version(key.partition, key)
            _ = try backend.scan(ScanRequest(partition: key.partition, limit: 3))
        }
        _ = try backend.metadata(.node, Workload.names[0])
        _ = try backend.statistics()
    }
}
