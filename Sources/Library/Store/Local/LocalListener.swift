import KVClient
import KVHTTP
import KVServer
import KVService
import KVSystem
import ServiceLifecycle
import Synchronization

/// Accepts the host application's in-process calls, as a listening socket accepts a remote client's. Each run of a node
/// has its own listener. The listener enforces each call's deadline even if the node is blocked, and keeps the node
/// from stopping while calls are in progress.
final class LocalListener: Service {
    /// How often deadlines are checked, and so how far a call can overrun its deadline. One timer for all calls is
    /// cheaper than a timer per call.
    private static let deadlineCheckInterval = Duration.milliseconds(100)

    private struct ActiveCall {
        /// When the call times out; `nil` for a watch, which is interrupted only when the listener closes.
        let deadline: ContinuousClock.Instant?
        let interrupt: @Sendable () -> Void
    }

    private struct State {
        var isOpen = false
        var lastID: UInt64 = 0
        var activeCalls: [UInt64: ActiveCall] = [:]
    }

    let service: KeyService
    let checks: HostChecks
    let httpAPI: InProcessServer
    private let onOpenOrClose: @Sendable (LocalListener?) -> Void
    private let state = Mutex(State())

    /// - Parameter onOpenOrClose: called with the listener when it opens, and with `nil` when it closes.
    init(
        _ service: KeyService, checks: HostChecks, httpAPI: InProcessServer,
        onOpenOrClose: @escaping @Sendable (LocalListener?) -> Void
    ) {
        self.service = service
        self.checks = checks
        self.httpAPI = httpAPI
        self.onOpenOrClose = onOpenOrClose
    }

    func run() async {
        state.locked { $0.isOpen = true }
        onOpenOrClose(self)
        await cancelWhenGracefulShutdown {
            while await RetryBudget.sleepUnlessCancelled(Self.deadlineCheckInterval) {
                self.interruptCalls { $0.map { $0 <= .now } ?? false }
            }
        }
        onOpenOrClose(nil)
        state.locked { $0.isOpen = false }
        // Wait for the calls in progress, in a task that cannot be cancelled, because the node's event loops must
        // outlive them. Stopping the node's core ends all of these calls. Watches have no deadline, so they are
        // interrupted immediately.
        await Task {
            while state.locked({ !$0.activeCalls.isEmpty }) {
                interruptCalls { $0.map { $0 <= .now } ?? true }
                _ = await RetryBudget.sleepUnlessCancelled(.milliseconds(5))
            }
        }.value
    }

    private func interruptCalls(where shouldInterrupt: (_ deadline: ContinuousClock.Instant?) -> Bool) {
        for call in state.locked({ $0.activeCalls.values.filter { shouldInterrupt($0.deadline) } }) { call.interrupt() }
    }

    /// Registers a call or a watch, and returns the ID that the caller must pass to `endCall`.
    /// - Parameter interrupt: called after the deadline, or, without a deadline, when the listener closes. It may be
    ///   called repeatedly.
    func beginCall(
        isWrite: Bool, deadline: ContinuousClock.Instant?, interrupt: @escaping @Sendable () -> Void
    ) throws(StoreError) -> UInt64 {
        let id: UInt64? = state.locked { state in
            guard state.isOpen else { return nil }
            state.lastID += 1
            state.activeCalls[state.lastID] = ActiveCall(deadline: deadline, interrupt: interrupt)
            return state.lastID
        }
        guard let id else { throw .notRunning(service.name, isWrite: isWrite) }
        return id
    }

    func endCall(_ id: UInt64) { state.locked { $0.activeCalls[id] = nil } }

    /// Starts a call, and waits until it delivers a result, `timeout` elapses or the task is cancelled, whichever comes
    /// first.
    /// - Parameter start: starts the call. Unless `start` throws, it must call `completion` exactly once, on any
    ///   thread.
    func awaitCompletion<Value: Sendable>(
        isWrite: Bool, within timeout: Duration,
        _ start: (_ completion: @escaping @Sendable (Result<Value, ServiceError>) -> Void) throws(ServiceError) -> Void
    ) async throws(StoreError) -> Value {
        guard !Task.isCancelled else { throw .cancellation(isWrite: isWrite, isSent: false) }
        let outcome = FirstResult<Value, StoreError>()
        let id = try beginCall(isWrite: isWrite, deadline: .now + timeout) { [node = service.name] in
            let message = "no response from the node \(node): the call timed out"
            outcome.offer(.failure(StoreError(isWrite ? .outcomeUnknown : .unavailable, message)))
        }
        let completion: @Sendable (Result<Value, ServiceError>) -> Void = { result in
            self.endCall(id)
            outcome.offer(result.mapError { StoreError(rejection: $0, isWrite: isWrite) })
        }
        do { try start(completion) } catch { completion(.failure(error)) }
        return try await outcome.wait { .cancellation(isWrite: isWrite, isSent: true) }.get()
    }

    /// Like `awaitCompletion`, for the service's asynchronous methods. `body` runs to completion even if the caller
    /// stops waiting.
    func perform<Value: Sendable>(
        isWrite: Bool, within timeout: Duration,
        _ body: @escaping @Sendable (KeyService) async throws(ServiceError) -> Value
    ) async throws(StoreError) -> Value {
        try await awaitCompletion(isWrite: isWrite, within: timeout) { [service] completion in
            Task {
                do throws(ServiceError) { completion(.success(try await body(service))) } catch {
                    completion(.failure(error))
                }
            }
        }
    }
}
