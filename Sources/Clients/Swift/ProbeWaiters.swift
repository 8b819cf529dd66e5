internal import KVSystem
internal import Synchronization

/// Lets calls wait until a probe of a server finishes.
final class ProbeWaiters: Sendable {
    private struct State: Sendable {
        var finishedCount: UInt64 = 0
        var timers: Set<Task<Bool, Never>> = []
    }

    private let state = Mutex(State())

    var finishedCount: UInt64 { state.locked { $0.finishedCount } }

    func wakeAll() {
        let timers = state.locked { state -> Set<Task<Bool, Never>> in
            state.finishedCount += 1
            return state.timers
        }
        for timer in timers { timer.cancel() }
    }

    /// Returns when `finishedCount` exceeds `previousCount`, or after `timeout`. Cancellation does not shorten the
    /// wait.
    func wait(after previousCount: UInt64, timeout: Duration) async {
        let timer = Task { await RetryBudget.sleepUnlessCancelled(timeout) }
        let hasAlreadyFinished = state.locked { state -> Bool in
            state.timers.insert(timer)
            return state.finishedCount > previousCount
        }
        if hasAlreadyFinished { timer.cancel() }
        _ = await timer.value
        _ = state.locked { $0.timers.remove(timer) }
    }
}
