internal import KVSystem
internal import Synchronization

/// Lock-protected state. Tasks can wait until it meets a condition.
final class Monitor<State: Sendable>: Sendable {
    typealias Condition = @Sendable (State) -> Bool

    private struct Guarded {
        var state: State
        /// Each waiter's timer task and condition. Cancelling a timer wakes its waiter.
        var waiters: [Task<Void, Never>: Condition] = [:]
    }

    private let guarded: Mutex<Guarded>

    init(_ state: State) { guarded = Mutex(Guarded(state: state)) }

    func read<Value: Sendable>(_ body: (State) -> Value) -> Value { guarded.locked { body($0.state) } }

    func update<Value: Sendable>(_ body: (inout State) -> Value) -> Value {
        let (value, timers) = guarded.locked { guarded -> (Value, [Task<Void, Never>]) in
            let value = body(&guarded.state)
            return (value, guarded.waiters.compactMap { $1(guarded.state) ? $0 : nil })
        }
        for timer in timers { timer.cancel() }
        return value
    }

    /// Returns once the condition has been met, the deadline has passed, or the task is cancelled.
    func wait(until deadline: ContinuousClock.Instant? = nil, for condition: @escaping Condition) async {
        if read(condition) { return }
        let timer = Task {
            while await RetryBudget.sleepUnlessCancelled(deadline.map { $0 - .now } ?? .seconds(3_600)), deadline == nil
            {}
        }
        let isMet = guarded.locked { guarded -> Bool in
            guarded.waiters[timer] = condition
            return condition(guarded.state)
        }
        if isMet { timer.cancel() }
        await withTaskCancellationHandler {
            await timer.value
        } onCancel: {
            timer.cancel()
        }
        guarded.locked { $0.waiters[timer] = nil }
    }
}
