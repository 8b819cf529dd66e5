internal import KVSystem
internal import Synchronization

/// Serializes one client's updates of a key, so that they compete only with other clients.
///
/// This is only an optimization, because compare-and-swap keeps updates correct. An update that gives up may therefore
/// let the next update start early. The serializer holds one entry for each key that is being updated.
final class UpdateSerializer: Sendable {
    final class Turn: Sendable {
        fileprivate let ended: AsyncStream<Never>
        fileprivate let end: AsyncStream<Never>.Continuation

        fileprivate init() { (ended, end) = AsyncStream.makeStream() }
    }

    private let last = Mutex<[String: Turn]>([:])

    /// Waits until the key's previous update has ended, `deadline` has passed, or the task is cancelled. The caller
    /// must pass the result to `end` in every case.
    func begin(_ key: String, until deadline: ContinuousClock.Instant) async -> Turn {
        let turn = Turn()
        guard let previous = last.locked({ $0.updateValue(turn, forKey: key) }) else { return turn }
        await withTaskGroup(of: Void.self) { group in
            group.addTask { for await _ in previous.ended {} }
            group.addTask { _ = await Attempts.wait(deadline - .now) }
            await group.next()
            group.cancelAll()
        }
        return turn
    }

    func end(_ turn: Turn, of key: String) {
        last.locked { if $0[key] === turn { $0[key] = nil } }
        turn.end.finish()
    }
}
