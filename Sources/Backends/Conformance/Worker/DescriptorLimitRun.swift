import Glibc
import KVProtocols

/// Tests how a backend handles running out of file descriptors. Runs in the worker process, where it opens, writes and
/// reads the store with fewer and fewer spare descriptors, down to none. Errors are acceptable, but wrong results are
/// not, and the store must recover.
struct DescriptorLimitRun {
    let job: WorkerJob
    let factory: BackendFactory

    func run() throws {
        let workload = Workload(seed: job.seed, isLong: false)
        var originalLimit = rlimit()
        guard getrlimit(DescriptorLimitRun.openFilesResource, &originalLimit) == 0 else {
            throw ConformanceFailure("cannot read the open file limit")
        }
        var state = ReferenceState()
        var rejectionCount = 0
        let spareCounts = (0..<workload.batches.count).reversed()
        for (number, spare) in zip(workload.batches.indices, spareCounts) {
            state = try testBatch(workload, number, state, spare, originalLimit, &rejectionCount)
        }
        ProgressMark.note("\(rejectionCount) rejections").write()
        ProgressMark.finished.write()
    }

    /// Opens the backend with only `spare` free descriptors and applies one batch, then repeats both steps with the
    /// original limit.
    /// - Returns: the state after the batch.
    private func testBatch(
        _ workload: Workload, _ number: Int, _ state: ReferenceState, _ spare: Int, _ originalLimit: rlimit,
        _ rejectionCount: inout Int
    ) throws -> ReferenceState {
        let batch = workload.batches[number]
        let states = Workload.states(of: batch, after: state)
        var isAcknowledged = false
        try setDescriptorLimit(originalLimit, spare: spare)
        do {
            let backend = try job.open(factory)
            defer { do { try backend.close() } catch { ProgressMark.note("close: \(error)").write() } }
            try backend.apply(batch)
            isAcknowledged = true
            let found = try ReferenceState(reading: backend, keys: workload.keys, metadataNames: Workload.metadataNames)
            guard found == states[states.count - 1] else {
                throw ConformanceFailure("a read returned wrong data with \(spare) spare file descriptors")
            }
        } catch is StorageError {
            rejectionCount += 1
        }
        try setDescriptorLimit(originalLimit, spare: nil)
        let backend = try job.open(factory)
        let found = try ReferenceState(reading: backend, keys: workload.keys, metadataNames: Workload.metadataNames)
        let allowed =
            isAcknowledged
            ? [states[states.count - 1]]
            : backend.capabilities.atomicBatches ? [states[0], states[states.count - 1]] : states
        guard allowed.contains(found) else {
            throw ConformanceFailure(
                """
                after running with \(spare) spare file descriptors: \
                \(found.difference(from: states[states.count - 1]) ?? "")
                """)
        }
        try backend.apply(batch)
        try backend.close()
        return states[states.count - 1]
    }

    /// Lowers the open file limit so that only `spare` more descriptors can be opened. If `spare` is `nil`, restores
    /// the `originalLimit` limit.
    private func setDescriptorLimit(_ originalLimit: rlimit, spare: Int?) throws {
        var limit = originalLimit
        if let spare {
            // The lowest free descriptor equals the number of descriptors in use, if there are no gaps.
            let next = dup(0)
            guard next >= 0 else { throw ConformanceFailure("no file descriptor is available") }
            close(next)
            limit.rlim_cur = rlim_t(Int(next) + spare)
        }
        guard setrlimit(DescriptorLimitRun.openFilesResource, &limit) == 0 else {
            throw ConformanceFailure("cannot set the open file limit")
        }
    }

    private static let openFilesResource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
}
