import KVProtocols

extension ConformanceSuite {
    static let faultCases: [ConformanceCase] = [
        faultSweepCase("a full disk is the error full: nothing is lost, and it goes on when there is space", .diskFull),
        faultSweepCase(
            "a disk that takes a part of a write is full, or the store poisoned: nothing is lost", .shortWrite),
        faultSweepCase("no space for a single call is noticed like a full disk", .diskFullOnce),
        faultSweepCase(
            "after a failed sync the store is poisoned, nothing is acknowledged, and nothing is lost", .failedSync),
        faultSweepCase("too few descriptors for a call are an error, and the next call works", .outOfDescriptors),
        faultSweepCase("a read that fails is an error, never a wrong answer, and the next read works", .failedRead),
        faultSweepCase(
            "a file that can't be removed is an error, and what was forgotten doesn't come back", .failedRemoval),
        ConformanceCase("a store with few descriptors to spare works or says so", needs: .worker) { store in
            try store.runWorker(.descriptorLimit)
        },
    ]

    /// A case that runs a workload in a worker process, and injects faults of the given kind into the worker's system
    /// calls.
    private static func faultSweepCase(_ name: String, _ kind: FaultKind) -> ConformanceCase {
        ConformanceCase(name, needs: .worker) { store in try FaultSweep(store, kind).run() }
    }
}

extension ConformanceStore {
    /// Runs a worker process without tracing its system calls, in `directory` or else in a new directory.
    /// - Returns: the marks (progress reports) that the worker wrote.
    @discardableResult
    func runWorker(_ kind: WorkerJob.Kind, in directory: String? = nil) throws -> [ProgressMark] {
        guard let worker = suite.worker else { throw ConformanceSkip("no worker is configured") }
        let scratch = try ScratchDirectory(in: suite.temporaryFolder)
        let job = suite.job(kind, in: try directory ?? scratch.makeEmptySubdirectory("store"))
        let process = try WorkerProcess(worker, job, outputPathPrefix: "\(scratch.path)/worker")
        process.startJob()
        let termination = process.wait()
        return try WorkerOutcome.check(
            process.writtenMarks.compactMap { ProgressMark($0) }, termination, process.errorOutputSuffix)
    }
}
