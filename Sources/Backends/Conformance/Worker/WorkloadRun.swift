import KVProtocols

/// Runs in the worker process: applies a workload, and writes a mark (a progress message for the suite) for each
/// acknowledged batch. Stops at the first error.
struct WorkloadRun {
    let job: WorkerJob
    let factory: BackendFactory

    func run() throws {
        let workload = Workload(seed: job.seed, isLong: job.isLong)
        var backend = try job.open(factory)
        for (number, batch) in workload.batches.enumerated() {
            if workload.reopenPoints.contains(number) {
                try close(backend)
                backend = try job.open(factory)
            }
            ProgressMark.applying(number).write()
            try backend.apply(batch)
            ProgressMark.acknowledged(number).write()
        }
        try close(backend)
        ProgressMark.finished.write()
    }

    private func close(_ backend: any StorageBackend) throws {
        ProgressMark.closing.write()
        try backend.close()
        ProgressMark.closed.write()
    }
}
