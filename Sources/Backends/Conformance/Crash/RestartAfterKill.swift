import KVProtocols

/// Kills a worker process before a sync reaches the disk, lets a second worker open the same files, and then simulates
/// a power cut.
///
/// The second worker sees everything that the first worker wrote, because that data is in the page cache, although it
/// may not be on disk. Everything that the second worker reads or acknowledges must survive nevertheless.
struct RestartAfterKill {
    private let store: ConformanceStore
    private let suite: ConformanceSuite
    private let workload: Workload
    private let scratch: ScratchDirectory
    private let imageScratch: ScratchDirectory

    init(_ store: ConformanceStore) throws {
        self.store = store
        suite = store.suite
        workload = Workload(seed: suite.seed, isLong: false)
        scratch = try ScratchDirectory(in: suite.temporaryFolder)
        imageScratch = try ScratchDirectory.preferringMemory(for: suite)
    }

    func run() throws {
        let observer = try runFirstWorker(killedAt: nil)
        let trace = observer.recorder.trace
        if let gap = trace.gaps.first { throw ConformanceSkip("the trace is incomplete: \(gap)") }
        let model = CrashModel(trace)
        var phase = ProgressMark.opening
        var points: [FaultPoint] = []
        let syncNumbersByEvent = Dictionary(uniqueKeysWithValues: observer.syncEventIndexes.map { ($0.value, $0.key) })
        for (index, event) in trace.events.enumerated() {
            if case .mark(let mark) = event { phase = mark }
            guard let number = syncNumbersByEvent[index], model.isEffective(barrier: index) else { continue }
            points.append(FaultPoint(number: number, phase: phase, callDescription: trace.describe(index)))
        }
        let killPoints = FaultPoint.sample(of: points, atMost: suite.isLong ? 200 : 20, seed: suite.seed)
        var checkedCount = 0
        for (number, point) in killPoints.enumerated() {
            do {
                if try check(point) { checkedCount += 1 }
            } catch let failure as ConformanceFailure {
                throw ConformanceFailure(
                    """
                    after the process was killed at \"\(point.callDescription)\" following \"\(point.phase.text)\" and the \
                    store was reopened: \(failure.message)
                    """)
            }
            if number % 10 == 9 { suite.progress("\(number + 1) of \(killPoints.count) restarts after a kill") }
        }
        guard checkedCount > 0 else { throw ConformanceSkip("the backend made no sync call that could be interrupted") }
    }

    private var directory: String { "\(scratch.path)/store" }

    private func runFirstWorker(killedAt target: Int?) throws -> KillObserver {
        let directory = try scratch.makeEmptySubdirectory("store")
        let observer = KillObserver(try suite.makeRecorder(for: directory), targetSyncNumber: target)
        let outcome = try TracedRun.runUnchecked(
            suite.worker, suite.job(.workload, in: directory), outputPathPrefix: "\(scratch.path)/worker", observer)
        if !observer.hasKilled { _ = try WorkerOutcome.check(outcome.marks, outcome.end, outcome.errorOutput) }
        return observer
    }

    /// Kills the first worker at `point`, runs the second worker, and checks the states after power cuts.
    /// - Returns: `false` if nothing was checked, because the worker did not reach `point` or the kill left its trace
    ///   incomplete.
    private func check(_ point: FaultPoint) throws -> Bool {
        let observer = try runFirstWorker(killedAt: point.number)
        // The backend's threads may run in a different order than in the first run, so the kill may not happen, or may
        // interrupt another thread's change.
        guard observer.hasKilled, observer.isTraceComplete else { return false }
        let recorder = observer.recorder
        let killMoment = recorder.trace.events.count
        recorder.ignoresSyncs = false
        try TracedRun.run(
            suite.worker, suite.job(.restartAfterKill, in: directory), outputPathPrefix: "\(scratch.path)/worker",
            recorder)
        if let gap = recorder.trace.gaps.first { throw ConformanceSkip("the trace is incomplete: \(gap)") }
        let model = CrashModel(recorder.trace)
        let check = CrashCheck(suite.factory, suite.options, model, workload)
        try check.checkRecoveredState(isAtomic: store.backend.capabilities.atomicBatches)
        var plan = CrashPlan(
            model, seed: suite.seed, maximumStateCount: suite.isLong ? 400 : 30, isLong: suite.isLong,
            restartMoments: killMoment...recorder.trace.events.count)
        for state in plan.states() {
            try check.check(state, in: imageScratch.makeEmptySubdirectory("image"))
            store.figures.crashStates += 1
        }
        return true
    }
}
