import Synchronization

/// Delivers the first of several competing results to one waiting task.
package final class FirstResult<Value: Sendable, Failure: Error>: Sendable {
    private enum State {
        case empty
        case waiting(CheckedContinuation<Result<Value, Failure>, Never>)
        case ready(Result<Value, Failure>)
        case taken
    }

    private let state = Mutex(State.empty)

    package init() {}

    /// Delivers `result` unless a result was already offered. Safe to call from any thread.
    package func offer(_ result: Result<Value, Failure>) {
        let waiter: CheckedContinuation<Result<Value, Failure>, Never>? = state.locked { state in
            switch state {
            case .empty: state = .ready(result)
            case .waiting(let continuation):
                state = .taken
                return continuation
            case .ready, .taken: break
            }
            return nil
        }
        waiter?.resume(returning: result)
    }

    /// Waits for the first result. Call it only once.
    /// - Parameter cancellation: creates the error to return if the task is cancelled first.
    package func wait(cancellation: @Sendable () -> Failure) async -> Result<Value, Failure> {
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let ready: Result<Value, Failure>? = state.locked { state in
                    guard case .ready(let result) = state else {
                        state = .waiting(continuation)
                        return nil
                    }
                    state = .taken
                    return result
                }
                if let ready { continuation.resume(returning: ready) }
            }
        } onCancel: {
            offer(.failure(cancellation()))
        }
    }
}
