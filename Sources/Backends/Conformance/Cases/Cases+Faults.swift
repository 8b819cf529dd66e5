import KVProtocols

extension ConformanceSuite {
    static let faultCases: [ConformanceCase] = [
        sweep("a full disk is the error full: nothing is lost, and it goes on when there is space", .full),
        sweep("a disk that takes a part of a write is full, or the store poisoned: nothing is lost", .cutShort),
        sweep("no space for a single call is noticed like a full disk", .fullOnce),
        sweep("after a failed sync the store is poisoned, nothing is acknowledged, and nothing is lost", .failedSync),
        sweep("too few descriptors for a call are an error, and the next call works", .descriptors),
        sweep("a read that fails is an error, never a wrong answer, and the next read works", .failedRead),
        sweep("a file that can't be removed is an error, and what was forgotten doesn't come back", .failedRemoval),
        ConformanceCase("a store with few descriptors to spare works or says so", needs: .worker) { store in
            try store.runWorker(.descriptors)
        },
    ]

    private static func sweep(_ name: String, _ kind: FaultKind) -> ConformanceCase {
        ConformanceCase(name, needs: .worker) { store in try FaultSweep(store, kind).run() }
    }
}

extension ConformanceStore {
    /// Runs a worker process without tracing its system calls, in `directory` or else in a new directory.
    /// - Returns: the marks (progress reports) that the worker wrote.
    @discardableResult
    func runWorker(_ kind: WorkerJob.Kind, in directory: String? = nil) throws -> [Mark] {
        guard let worker = suite.worker else { throw ConformanceSkip("no worker is configured") }
        let scratch = try ScratchDirectory(in: suite.temporaryFolder)
        let job = suite.job(kind, in: try directory ?? scratch.empty("store"))
        let process = try WorkerProcess(worker, job, scratch: "\(scratch.path)/worker")
        process.startJob()
        let end = process.wait()
        return try WorkerOutcome.check(process.writtenMarks.compactMap { Mark($0) }, end, process.errorOutput)
    }
}
