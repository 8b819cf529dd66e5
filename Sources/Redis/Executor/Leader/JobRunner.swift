import KVOperations
import KVProtocols

/// Runs an executor's jobs, one at a time. A job is work on the worker thread, a transaction, or work followed by a
/// transaction. No completion is called after `stop`.
final class JobRunner {
    enum State {
        case idle
        /// The worker thread owns the executor's environment and write sets.
        case offloaded
        case committing
    }

    private(set) var state = State.idle
    private(set) var isStopped = false
    private let host: any ApplicationHost
    private var cancelOffloaded: (() -> Void)?
    private var deferredActions: [() -> Void] = []
    private var cleanUp: (() -> Void)?

    init(host: any ApplicationHost) { self.host = host }

    /// Calls `action` once the worker thread is idle, or when `stop` is called. In the latter case, the worker thread
    /// may still be running, so `action` must not touch the executor's `Environment`.
    func whenWorkerIsIdle(_ action: @escaping () -> Void) {
        if state == .offloaded { deferredActions.append(action) } else { action() }
    }

    /// Cancels the work on the worker thread by making its reads throw.
    func cancelWork() { cancelOffloaded.take()?() }

    /// Stops the runner, and cancels the work on the worker thread.
    /// - Parameter cleanUp: called once the worker thread is idle.
    func stop(cleanUp: @escaping () -> Void) {
        isStopped = true
        cancelWork()
        if state == .offloaded { self.cleanUp = cleanUp } else { cleanUp() }
        runDeferredActions()
    }

    /// Runs `work` on the worker thread, and then `completion` on the event loop.
    func offload(
        _ source: CancellableSource, _ work: @escaping () throws -> Transaction?,
        completion: @escaping (Result<Transaction?, any Error>) -> Void
    ) {
        state = .offloaded
        var result = Result<Transaction?, any Error>.success(nil)
        let job: (any PartitionReader) -> Void = { reader in
            source.continueOnWorker(with: reader)
            result = Result(catching: work)
        }
        let finish: () -> Void = { [self] in
            (state, cancelOffloaded) = (.idle, nil)
            guard !isStopped else { return cleanUp.take()?() ?? () }
            runDeferredActions()
            completion(result)
        }
        let cancel = host.offload(job, then: finish)
        if state == .offloaded { cancelOffloaded = cancel }
    }

    func submit(_ transaction: Transaction, completion: @escaping (Outcome) -> Void) {
        state = .committing
        host.submit(.transaction(transaction)) { [self] outcome in
            guard !isStopped else { return }
            state = .idle
            completion(outcome)
        }
    }

    /// Prepares a transaction on the worker thread, and submits it. The outcome is `nil` if there was no transaction.
    func prepareAndSubmit(
        _ source: CancellableSource, _ work: @escaping () throws -> Transaction?,
        completion: @escaping (Result<Outcome?, any Error>) -> Void
    ) {
        offload(source, work) { [self] result in
            guard case .success(let transaction?) = result else { return completion(result.map { _ in nil }) }
            submit(transaction) { completion(.success($0)) }
        }
    }

    private func runDeferredActions() { for action in exchange(&deferredActions, with: []) { action() } }
}
