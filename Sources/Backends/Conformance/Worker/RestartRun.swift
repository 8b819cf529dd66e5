import Glibc
import KVProtocols

/// Simulates a restart after a crash. Runs in the worker process, where it opens the store of a killed worker, reports
/// how many operations survived, applies one more batch, and exits without closing the store.
struct RestartRun {
    let job: WorkerJob
    let factory: BackendFactory

    func run() throws {
        let workload = Workload(seed: job.seed, isLong: job.isLong)
        let backend = try job.open(factory)
        let found = try ReferenceState(reading: backend, keys: workload.keys, metadataNames: Workload.metadataNames)
        let operationCount = workload.batches.reduce(0) { $0 + $1.count }
        guard let survivingCount = (0...operationCount).first(where: { workload.state(afterOperations: $0) == found })
        else {
            throw ConformanceFailure("after a kill, the store reopened with content that it never had")
        }
        ProgressMark.recovered(survivingCount).write()
        ProgressMark.applying(workload.batches.count).write()
        try backend.apply(workload.restartBatch)
        ProgressMark.acknowledged(workload.batches.count).write()
        ProgressMark.finished.write()
        // Exit without running deinitializers, because they would change the state on disk.
        _exit(0)
    }
}
