import KVStorage
import KVSystem
import KVPeers
import Synchronization

/// The core's command queue: any thread adds commands, and the core takes them all as one batch.
final class Mailbox: Sendable {
    private struct State {
        var commands: [CoreCommand] = []
        /// An empty array, kept to reuse its capacity.
        var spare: [CoreCommand] = []
        /// Whether `put` has returned `needsWakeUp` as `true`, and the core has not yet taken the commands.
        var isWakeUpPending = false
        var isClosed = false
    }

    /// The queue length at which messages from peers are dropped. Their senders resend them.
    static let peerMessageLimit = 100_000
    private static let maximumSpareCapacity: Int = 2_048

    private let state = Mutex(State())

    /// Adds a command.
    /// - Returns: `isAccepted` is `false` if the core has stopped, or is so far behind that a peer's messages were
    ///   dropped. If `needsWakeUp` is `true`, the caller must arrange for `take` to be called.
    func put(_ command: CoreCommand) -> (isAccepted: Bool, needsWakeUp: Bool) {
        state.locked { state in
            guard !state.isClosed else { return (false, false) }
            if case .peer(.received(_, _)) = command, state.commands.count >= Mailbox.peerMessageLimit {
                return (false, false)
            }
            state.commands.append(command)
            defer { state.isWakeUpPending = true }
            return (true, !state.isWakeUpPending)
        }
    }

    /// Passes all queued commands, possibly none, to `body`. The array is reused afterwards.
    func take(_ body: ([CoreCommand]) -> Void) {
        var commands: [CoreCommand] = state.locked { state in
            state.isWakeUpPending = false
            return exchange(&state.commands, with: exchange(&state.spare, with: []))
        }
        body(commands)
        guard commands.capacity <= Self.maximumSpareCapacity else { return }
        commands.removeAll(keepingCapacity: true)
        state.locked { swap(&$0.spare, &commands) }
    }

    /// Rejects all further commands, and returns those that were still queued.
    func close() -> [CoreCommand] {
        state.locked { state in
            state.isClosed = true
            defer { state.commands = [] }
            return state.commands
        }
    }
}
