import KVSystem
import Synchronization

/// The timer for the wait between two heartbeats. The wait ends early on an event that the controller is waiting for,
/// such as a step in a partition move.
final class HeartbeatTimer: Sendable {
    private struct State {
        var sleepTask: Task<Void, Never>?
        var isWakeRequested = false
    }

    /// The minimum time between two heartbeats, in milliseconds.
    static let minimumMilliseconds: Int64 = 20

    private let state = Mutex(State())

    /// Cuts the current wait short, or the next wait if none is in progress. Thread-safe; repeated calls are cheap.
    func wakeEarly() {
        state.locked { state in
            state.isWakeRequested = true
            state.sleepTask?.cancel()
        }
    }

    /// Returns after this many milliseconds, or soon after `wakeEarly`.
    /// - Throws: `CancellationError` when the surrounding task is cancelled.
    func sleep(milliseconds: Int64) async throws {
        try await Task.sleep(for: .milliseconds(min(milliseconds, Self.minimumMilliseconds)))
        let remaining = milliseconds - Self.minimumMilliseconds
        let sleepTask = state.locked { state -> Task<Void, Never>? in
            guard remaining > 0, !state.isWakeRequested else { return nil }
            // The error only signals cancellation, which needs no handling here.
            let sleepTask = Task { _ = try? await Task.sleep(for: .milliseconds(remaining)) }
            state.sleepTask = sleepTask
            return sleepTask
        }
        await withTaskCancellationHandler {
            await sleepTask?.value
        } onCancel: {
            sleepTask?.cancel()
        }
        state.locked { $0 = State() }
        try Task.checkCancellation()
    }
}
