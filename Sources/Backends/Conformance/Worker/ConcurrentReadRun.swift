import Glibc
import KVProtocols
import Synchronization

/// Tests reads that are concurrent with writes. Runs in the worker process, where one thread applies a workload while
/// another thread reads repeatedly. The reader writes a mark (a progress message for the suite) before and after each
/// round of reads.
struct ConcurrentReadRun {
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
                try ConcurrentReadRun.reportingFailure {
                    for (number, batch) in workload.batches.enumerated().dropFirst() {
                        ProgressMark.applying(number).write()
                        try backend.apply(batch)
                        ProgressMark.acknowledged(number).write()
                    }
                }
            },
            {
                try ConcurrentReadRun.reportingFailure {
                    let start = ContinuousClock.now
                    while !isDone.load(ordering: .acquiring) {
                        try ConcurrentReadRun.beginRound(elapsed: ContinuousClock.now - start)
                        try ConcurrentReadRun.callEveryReadMethod(backend, workload.keys)
                        ProgressMark.finishedReading.write()
                    }
                }
            },
        ])
        try backend.close()
        ProgressMark.finished.write()
    }

    /// Runs `body`, and writes a `failed` mark as soon as it throws, because the other thread may be waiting for this
    /// thread.
    private static func reportingFailure(_ body: () throws -> Void) throws {
        do {
            try body()
        } catch {
            ProgressMark.failed("\(error)").write()
            throw error
        }
    }

    /// Restarts the `SIGALRM` timer, which terminates the process if this round of reads blocks on the disk.
    /// - Throws: if the time since the first round exceeds the timeout of a whole workload. That timeout is only meant
    ///   to detect batches that never finish, because the total run time depends on the machine.
    private static func beginRound(elapsed duration: Duration) throws {
        guard duration < .seconds(Int64(WorkerJob.Kind.workload.timeoutSeconds)) else {
            throw ConformanceFailure(
                """
                the batches took more than \(duration.components.seconds) s although concurrent reads made \
                progress: the backend or the machine is stalled
                """)
        }
        alarm(WorkerJob.Kind.concurrentReads.timeoutSeconds)
        ProgressMark.reading.write()
    }

    /// Makes every call that may run concurrently with `apply`.
    private static func callEveryReadMethod(_ backend: any StorageBackend, _ keys: [Key]) throws {
        for key in keys.prefix(8) {
            _ = try backend.read(key.partition, key)
            _ = try backend.version(key.partition, key)
            _ = try backend.scan(ScanRequest(partition: key.partition, limit: 3))
        }
        _ = try backend.metadata(.node, Workload.metadataNames[0])
        _ = try backend.statistics()
    }
}
