import CTrace
import KVProtocols

/// Tests a backend against one kind of fault. Runs a worker process once without faults to list its system calls, and
/// then repeatedly with one of those calls failing in each run.
struct FaultSweep {
    private let store: ConformanceStore
    private let suite: ConformanceSuite
    private let kind: FaultKind
    private let scratch: ScratchDirectory

    init(_ store: ConformanceStore, _ kind: FaultKind) throws {
        self.store = store
        suite = store.suite
        self.kind = kind
        scratch = try ScratchDirectory.preferringMemory(for: suite)
    }

    func run() throws {
        guard kv_trace_can_inject() != 0 else {
            throw ConformanceSkip("system call fault injection requires x86-64 or arm64")
        }
        let (observer, _) = try runWorker(target: nil)
        let targets = selectTargets(observer)
        guard !targets.isEmpty else { throw ConformanceSkip("the backend makes no call that this fault applies to") }
        var injectedCount = 0
        for (number, target) in targets.enumerated() {
            if try checkFault(target) { injectedCount += 1 }
            if number % 10 == 9 { suite.progress("\(number + 1) of \(targets.count) faults (\(kind.rawValue))") }
        }
        guard injectedCount > 0 else { throw ConformanceSkip("the backend's system calls are not repeatable") }
    }

    /// The calls to fail: all calls if their number is within the limit, and otherwise a sample from each group of
    /// similar calls.
    private func selectTargets(_ observer: FaultObserver) -> [FaultPoint] {
        var points = observer.points
        if kind == .failedSync {
            // A backend need not report the failure of a sync that had nothing to make durable.
            let model = CrashModel(observer.recorder.trace)
            points = points.filter {
                observer.syncEventIndexes[$0.number].map { model.isEffective(barrier: $0) } ?? false
            }
        }
        let maximumTargets = suite.isLong ? 1_000 : kind == .outOfDescriptors ? 48 : 16
        return FaultPoint.sample(of: points, atMost: maximumTargets, seed: suite.seed)
    }

    private func runWorker(target: Int?) throws -> (FaultObserver, [ProgressMark]) {
        let directory = try scratch.makeEmptySubdirectory("store")
        let observer = FaultObserver(try suite.makeRecorder(for: directory), kind, target: target)
        do {
            let marks = try TracedRun.run(
                suite.worker, suite.job(.faults, in: directory), outputPathPrefix: "\(scratch.path)/worker", observer)
            return (observer, marks)
        } catch let failure as ConformanceFailure {
            throw ConformanceFailure(describe(observer.injectedPoint) + failure.message)
        }
    }

    private func describe(_ point: FaultPoint?) -> String {
        guard let point else { return "without any fault: " }
        return
            "with \(kind.rawValue) injected into call \(point.number) (\(point.callDescription)) after \"\(point.phase.text)\": "
    }

    /// Runs a worker with a fault at `target`, and checks the backend's response.
    /// - Returns: whether the fault occurred.
    private func checkFault(_ target: FaultPoint) throws -> Bool {
        let (observer, marks) = try runWorker(target: target.number)
        // The backend's threads may run in a different order than in the first run, so the target call may not occur.
        guard let injected = observer.injectedPoint else { return false }
        store.figures.faults += 1
        guard case .applying(let batch) = injected.phase else { return true }
        let response = marks.drop { $0 != .applying(batch) }.first {
            switch $0 {
            case .acknowledged(batch), .rejected(batch, _): true
            default: false
            }
        }
        let note = marks.compactMap { if case .note(let text) = $0 { text } else { nil } }.first ?? ""
        switch response {
        case .rejected(_, let code):
            guard kind.allowedErrorCodes.contains(code) else {
                throw ConformanceFailure(
                    describe(injected)
                        + "expected the error \(kind.allowedErrorCodes.joined(separator: " or ")), found \(note)")
            }
        case .acknowledged where kind == .failedSync:
            throw ConformanceFailure(describe(injected) + "the batch was acknowledged although one of its syncs failed")
        default: break
        }
        return true
    }
}
