package import KVProtocols
import KVSystem
import Synchronization

/// A node's request to leave its cluster. The node's heartbeats repeat the request while a caller waits for the
/// outcome.
///
/// The request is sent in heartbeats because a heartbeat needs no admin token, and can act only for the node that sends
/// it.
package final class DepartureRequest: HeartbeatContributor {
    private struct State {
        var waitingCallerCount: Int = 0
        var progress = Departure(.draining, "no controller has responded")

        /// Whether heartbeats carry the request. They stop carrying it once the controller has rejected it, because
        /// repeating it could start a drain that the caller believes was rejected.
        var isRequesting: Bool { waitingCallerCount > 0 && progress.state == .draining }
    }

    private let state = Mutex(State())

    package init() {}

    /// The controller's latest response.
    package var progress: Departure { state.locked { $0.progress } }

    /// Registers a caller that waits for the departure. Balance each call with a call to `end`.
    package func begin() {
        state.locked { state in
            if state.waitingCallerCount == 0 { state = State() }
            state.waitingCallerCount += 1
        }
    }

    /// Unregisters a caller. Does not cancel a drain that has started.
    package func end() { state.locked { $0.waitingCallerCount -= 1 } }

    func fill(_ heartbeat: inout Heartbeat) {
        if state.locked({ $0.isRequesting }) { heartbeat.isLeaving = true }
    }

    func observe(_ reply: HeartbeatReply?, to heartbeat: Heartbeat) {
        guard heartbeat.isLeaving == true, let reply, reply.isRelay != true else { return }
        let notAcceptedReason: String =
            reply.verdict == .refused
            ? "the controller rejects this node: \(reply.reason)"
            : "the controller has not accepted the request yet"
        state.locked { if $0.isRequesting { $0.progress = reply.departure ?? Departure(.draining, notAcceptedReason) } }
    }
}
