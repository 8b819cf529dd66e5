internal import KVSystem
internal import Synchronization

/// Serializes one client's updates of a key, so that they compete only with other clients.
///
/// This is only an optimization, because compare-and-swap keeps updates correct. An update that gives up may therefore
/// let the next update start early. The serializer holds one entry for each key that is being updated.
final class UpdateSerializer: Sendable {
    /// One update's place in its key's queue. Its stream has no elements, and finishes when the update ends.
    final class Turn: Sendable {
        fileprivate let endSignal: AsyncStream<Never>
        fileprivate let endContinuation: AsyncStream<Never>.Continuation

        fileprivate init() { (endSignal, endContinuation) = AsyncStream.makeStream() }
    }

    private let latestTurns = Mutex<[String: Turn]>([:])

    /// Waits until the key's previous update has ended, `deadline` has passed, or the task is cancelled. The caller
    /// must pass the result to `end` in every case.
    func begin(_ key: String, until deadline: ContinuousClock.Instant) async -> Turn {
        let turn = Turn()
        guard let previous = latestTurns.locked({ $0.updateValue(turn, forKey: key) }) else { return turn }
        await withTaskGroup(of: Void.self) { group in
            group.addTask { for await _ in previous.endSignal {} }
            group.addTask { _ = await RetryBudget.sleepUnlessCancelled(deadline - .now) }
            await group.next()
            group.cancelAll()
        }
        return turn
    }

    func end(_ turn: Turn, of key: String) {
        latestTurns.locked { if $0[key] === turn { $0[key] = nil } }
        turn.endContinuation.finish()
    }
}
