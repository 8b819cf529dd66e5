internal import DequeModule
internal import KVLimits
internal import KVSecurity
internal import KVSystem
internal import Synchronization

/// Limits the concurrency of reads whose size is unknown until they have been loaded. Each running read occupies one of
/// `concurrency` slots. Further reads wait in arrival order, except that later reads overtake those of a read-only
/// token that has used up its share of the slots (see `PoolShares`). The server's connection limit bounds the number of
/// waiting reads.
final class ReadQueue: Sendable {
    private struct Waiter {
        /// The waiter's number in arrival order.
        let ticket: UInt64
        let continuation: CheckedContinuation<Void, Never>
    }

    private struct State {
        var shares: PoolShares
        /// The waiting reads, keyed by `Grant.readOnlyTokenName`. No list is empty.
        var waiting: [String?: Deque<Waiter>] = [:]
        var lastTicket: UInt64 = 0

        /// Assigns slots to the waiters whose share allows it, oldest first, and returns those waiters.
        mutating func admit() -> [Waiter] {
            var admitted: [Waiter] = []
            while let tokenName: String? = waiting.filter({ shares.admits($0.key) })
                .min(by: { $0.value[0].ticket < $1.value[0].ticket }).map({ $0.key }),
                var waiters = waiting.removeValue(forKey: tokenName)
            {
                admitted.append(waiters.removeFirst())
                if !waiters.isEmpty { waiting[tokenName] = waiters }
                shares.add(1, for: tokenName)
            }
            return admitted
        }
    }

    private let maximumWait: Duration
    private let state: Mutex<State>

    init(concurrency: Int, maximumWait: Duration = .seconds(2)) {
        self.maximumWait = maximumWait
        state = Mutex(State(shares: PoolShares(limit: concurrency)))
    }

    var runningCount: Int { state.locked { $0.shares.total } }

    /// Waits for a slot, which the caller must release with `leave`.
    /// - Throws: `.overloaded` if the slot became free only after `maximumWait`.
    func enter(as grant: Grant) async throws(ServiceError) {
        let deadline = ContinuousClock.now + maximumWait
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            update { state in
                state.lastTicket += 1
                state.waiting[grant.readOnlyTokenName, default: []].append(
                    Waiter(ticket: state.lastTicket, continuation: continuation))
            }
        }
        guard ContinuousClock.now >= deadline else { return }
        leave(as: grant)
        throw ServiceError(.overloaded, "too many reads of this kind are waiting on this node; retry later")
    }

    func leave(as grant: Grant) { update { $0.shares.add(-1, for: grant.readOnlyTokenName) } }

    private func update(_ change: (inout State) -> Void) {
        let admitted = state.locked { state in
            change(&state)
            return state.admit()
        }
        for waiter in admitted { waiter.continuation.resume() }
    }
}
