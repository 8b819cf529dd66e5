internal import KVSystem
internal import Synchronization

/// Limits the concurrency of reads whose size is unknown until they have been loaded. Others wait in arrival order;
/// the server's connection limit bounds their number.
final class ReadQueue: Sendable {
    private struct State {
        var free: Int
        var waiting: [CheckedContinuation<Void, Never>] = []
    }

    private let maximumWait: Duration
    private let state: Mutex<State>

    init(concurrency: Int, maximumWait: Duration = .seconds(2)) {
        self.maximumWait = maximumWait
        state = Mutex(State(free: concurrency))
    }

    /// Waits for a slot, which the caller must release with `leave`.
    /// - Throws: `.overloaded` if the slot became free only after `maximumWait`.
    func enter() async throws(ServiceError) {
        let deadline = ContinuousClock.now + maximumWait
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let isFree = state.locked { state in
                let isFree = state.free > 0
                if isFree { state.free -= 1 } else { state.waiting.append(continuation) }
                return isFree
            }
            if isFree { continuation.resume() }
        }
        guard ContinuousClock.now >= deadline else { return }
        leave()
        throw ServiceError(.overloaded, "too many reads of this kind are waiting on this node; retry later")
    }

    func leave() {
        let next = state.locked { state -> CheckedContinuation<Void, Never>? in
            guard state.waiting.isEmpty else { return state.waiting.removeFirst() }
            state.free += 1
            return nil
        }
        next?.resume()
    }
}
