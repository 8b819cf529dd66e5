import KVStorage
import KVSystem
import KVTransport
import Synchronization

/// The core's command queue: any thread adds commands, and the core takes all of them at once.
final class Mailbox: Sendable {
    private struct State {
        var commands: [CoreCommand] = []
        /// Empty.
        var spare: [CoreCommand] = []
        /// A caller was told to wake the core, which has not taken the commands yet.
        var isAwake = false
        var isClosed = false
    }

    /// Peer messages beyond this many commands are dropped: their senders resend them.
    static let limit = 100_000
    private static let spareCapacity: Int = 2_048

    private let state = Mutex(State())

    /// Adds a command.
    /// - Returns: `isTaken` is `false` when the core has stopped, or is so far behind that a peer's messages were
    ///   dropped. When `wakes` is `true` the caller must have `take` called.
    func put(_ command: CoreCommand) -> (isTaken: Bool, wakes: Bool) {
        state.locked { state in
            guard !state.isClosed else { return (false, false) }
            if case .peer(.received(_, _)) = command, state.commands.count >= Mailbox.limit { return (false, false) }
            state.commands.append(command)
            defer { state.isAwake = true }
            return (true, !state.isAwake)
        }
    }

    /// Passes all waiting commands, perhaps none, to `body`. Their array is used again afterwards.
    func take(_ body: ([CoreCommand]) -> Void) {
        var commands: [CoreCommand] = state.locked { state in
            state.isAwake = false
            return exchange(&state.commands, with: exchange(&state.spare, with: []))
        }
        body(commands)
        guard commands.capacity <= Self.spareCapacity else { return }
        commands.removeAll(keepingCapacity: true)
        state.locked { swap(&$0.spare, &commands) }
    }

    /// Refuses all further commands and returns those that were left.
    func close() -> [CoreCommand] {
        state.locked { state in
            state.isClosed = true
            defer { state.commands = [] }
            return state.commands
        }
    }
}
