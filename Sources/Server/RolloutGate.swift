import KVProtocols
import KVSystem
import Synchronization

/// Decides whether a rolling restart may proceed to the next node, based on the controller's replies to heartbeats. The
/// readiness probe `/readyz/rollout` succeeds once this gate is open.
///
/// Once open, the gate stays open until the node loses its ID or is being removed. Otherwise stopping one Kubernetes
/// pod would make all other pods unready, and take them out of their Service.
final class RolloutGate: HeartbeatContributor {
    private struct State {
        var obstacle: String = "no controller has responded yet"
        var obstacleFreeSince: ContinuousClock.Instant?
        /// The ID that this node had when the gate opened; `nil` while the gate is closed.
        var openForNode: NodeID?
    }

    private let rolloutQuery: RolloutQuery
    /// How long the controller must report no obstacle before the gate opens. The controller may be relying on
    /// heartbeats that other nodes sent before this node restarted, so every node needs time to send a new one.
    private let confirmationPeriod: Duration
    private let state: Mutex<State> = Mutex(State())

    init(nextNode: String?, heartbeatInterval: Duration) {
        rolloutQuery = RolloutQuery(next: nextNode)
        confirmationPeriod = heartbeatInterval * 2
    }

    /// Why the gate is closed; `nil` once it is open.
    var obstacle: String? { state.locked { $0.openForNode == nil ? $0.obstacle : nil } }

    func fill(_ heartbeat: inout Heartbeat) {
        if obstacle != nil { heartbeat.rollout = rolloutQuery }
    }

    func observe(_ reply: HeartbeatReply?, to heartbeat: Heartbeat) {
        if let reply { update(reply, at: .now) }
    }

    func update(_ reply: HeartbeatReply, at now: ContinuousClock.Instant) {
        guard reply.isRelay != true else { return }
        state.locked { state in
            if reply.verdict == .welcome, state.openForNode == reply.node, reply.rollout == nil { return }
            guard reply.verdict == .welcome, let status = reply.rollout else {
                state = State(obstacle: "the controller has not confirmed this node's replicas")
                return
            }
            if let obstacle = status.obstacle {
                state = State(obstacle: obstacle)
                return
            }
            let since: ContinuousClock.Instant = state.obstacleFreeSince ?? now
            state = State(
                obstacle: "waiting for the other nodes to confirm this node's replicas", obstacleFreeSince: since)
            if now >= since + confirmationPeriod { state = State(openForNode: reply.node) }
        }
    }
}
