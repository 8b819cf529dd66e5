internal import KVSystem
internal import Synchronization

/// Lets calls wait until a probe of a server finishes.
final class ProbeWaiters: Sendable {
    private struct State: Sendable {
        var finished: UInt64 = 0
        var timers: Set<Task<Bool, Never>> = []
    }

    private let state = Mutex(State())

    /// The number of finished probes.
    var finished: UInt64 { state.locked { $0.finished } }

    func wakeAll() {
        let timers = state.locked { state -> Set<Task<Bool, Never>> in
            state.finished += 1
            return state.timers
        }
        for timer in timers { timer.cancel() }
    }

    /// Returns when `finished` exceeds `seen`, or after `limit`. Cancellation does not shorten the wait.
    func wait(after seen: UInt64, limit: Duration) async {
        let timer = Task { await Attempts.wait(limit) }
        let hasMissed = state.locked { state -> Bool in
            state.timers.insert(timer)
            return state.finished > seen
        }
        if hasMissed { timer.cancel() }
        _ = await timer.value
        _ = state.locked { $0.timers.remove(timer) }
    }
}
