import KVProtocols

/// Traces the system calls of a worker process that applies a workload. Then reconstructs the disk states that a power
/// cut could leave, and checks the store in each state.
struct CrashRun {
    private let store: ConformanceStore
    private let suite: ConformanceSuite

    init(_ store: ConformanceStore) {
        self.store = store
        suite = store.suite
    }

    func run() throws {
        let workload = Workload(seed: suite.seed, isLong: suite.isLong)
        let trace = try suite.recordTrace(of: .workload)
        let model = CrashModel(trace)
        guard model.acknowledgedBatchCount(at: trace.events.count) == workload.batches.count else {
            throw ConformanceFailure("the worker did not see all batches acknowledged")
        }
        var plan = CrashPlan(
            model, seed: suite.seed, maximumStateCount: suite.isLong ? 20_000 : 300, isLong: suite.isLong)
        let states = plan.states()
        let imageScratch = try ScratchDirectory.preferringMemory(for: suite)
        let check = CrashCheck(suite.factory, suite.options, model, workload)
        for (number, state) in states.enumerated() {
            try check.check(state, in: imageScratch.makeEmptySubdirectory("image"))
            store.figures.crashStates += 1
            if (number + 1) % max(100, states.count / 10) == 0 {
                suite.progress("\(number + 1) of \(states.count) power cuts")
            }
        }
    }
}

extension ConformanceSuite {
    /// Runs a job on a new store, and returns its changes to the disk.
    func recordTrace(of kind: WorkerJob.Kind) throws -> DiskTrace {
        let scratch = try ScratchDirectory(in: temporaryFolder)
        let directory = try scratch.makeEmptySubdirectory("store")
        let recorder = try makeRecorder(for: directory)
        let job = job(kind, in: directory, isLong: isLong)
        try TracedRun.run(worker, job, outputPathPrefix: "\(scratch.path)/worker", recorder)
        if let gap = recorder.trace.gaps.first { throw ConformanceSkip("the trace is incomplete: \(gap)") }
        return recorder.trace
    }

    /// Creates a recorder for the changes in an existing directory.
    func makeRecorder(for directory: String) throws -> DiskRecorder {
        try DiskRecorder(directory: directory, rebuildableSuffixes: rebuildableFiles)
    }
}

/// Runs one worker process to completion, and reports its system calls to an observer.
enum TracedRun {
    /// Runs the job, and checks how the worker exited.
    /// - Returns: the marks (progress reports) that the worker wrote.
    /// - Throws: `ConformanceFailure` if the worker fails, or exits before finishing its job.
    @discardableResult
    static func run(
        _ worker: ConformanceWorker?, _ job: WorkerJob, outputPathPrefix: String, _ observer: any TraceObserver
    ) throws -> [ProgressMark] {
        let (marks, workerExit, errorOutput) = try runUnchecked(
            worker, job, outputPathPrefix: outputPathPrefix, observer)
        return try WorkerOutcome.check(marks, workerExit, errorOutput)
    }

    /// Like `run`, but does not check how the worker exited.
    static func runUnchecked(
        _ worker: ConformanceWorker?, _ job: WorkerJob, outputPathPrefix: String, _ observer: any TraceObserver
    ) throws -> (marks: [ProgressMark], end: WorkerExit, errorOutput: String) {
        guard let worker else { throw ConformanceSkip("no worker is configured") }
        let observer = UncheckedBox<any TraceObserver>(observer)
        let result = UncheckedBox<(marks: [ProgressMark], end: WorkerExit, errorOutput: String)?>(nil)
        // All ptrace calls must come from one thread. A dedicated thread also keeps the worker apart from the caller's
        // child processes.
        try Threads.run([
            {
                let process = try WorkerProcess(worker, job, outputPathPrefix: outputPathPrefix)
                let workerExit = try Tracer(observer.value).run(process)
                result.value = (
                    process.writtenMarks.compactMap { ProgressMark($0) }, workerExit, process.errorOutputSuffix
                )
            }
        ])
        guard let result = result.value else { throw ConformanceFailure("the worker returned no result") }
        return result
    }

    /// A box that passes a value between two threads. Safe as `@unchecked Sendable`, because one thread uses it while
    /// the other waits for that thread to exit.
    private final class UncheckedBox<Value>: @unchecked Sendable {
        var value: Value
        init(_ value: Value) { self.value = value }
    }
}

/// Decides from a worker's marks (progress reports) and exit status whether the worker succeeded.
enum WorkerOutcome {
    static func check(_ marks: [ProgressMark], _ workerExit: WorkerExit, _ errorOutput: String) throws -> [ProgressMark]
    {
        for mark in marks {
            if case .failed(let message) = mark { throw ConformanceFailure(message) }
        }
        guard workerExit.isSuccess, marks.last == .finished else {
            let last = marks.last { if case .note = $0 { false } else { true } }
            throw ConformanceFailure(
                """
                the backend process did not finish: \(workerExit)\(errorOutput); its last report was \
                \"\(last?.text ?? "nothing")\"
                """)
        }
        return marks
    }
}
