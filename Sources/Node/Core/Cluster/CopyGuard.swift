import KVProtocols
import KVSystem
import Synchronization

/// Detects a process that runs on a copy of the data directory of a node that is still running. Tracks whether this
/// process is confirmed to be the real node, is known to be such a copy, or neither (docs/maintainers/protocol.md,
/// "Copies").
final class CopyGuard: Sendable {
    private struct State {
        var isConfirmed: Bool = false
        var isCopy: Bool = false
        var areLinksSuspended: Bool = false
    }

    private let state = Mutex(State())

    var isCopy: Bool { state.locked { $0.isCopy } }

    func confirm() { state.locked { $0.isConfirmed = true } }
    func rejectAsCopy() { state.locked { $0.isCopy = true } }

    /// Flags the heartbeat if this process is unconfirmed or is a copy.
    /// - Parameter hasLink: whether a link to any peer is up. This confirms the process, because a link includes a
    ///   connection from the peer to the node's address, which a copy never receives.
    func setFlags(in heartbeat: inout Heartbeat, hasLink: Bool) {
        if hasLink { confirm() }
        let current: State = state.locked { $0 }
        if !current.isConfirmed, heartbeat.mapEpoch > 0 { heartbeat.isUnconfirmed = true }
        if current.isCopy { heartbeat.isCopy = true }
    }

    /// Decides whether the peer links are suspended or resumed; call it after each heartbeat. If no controller
    /// responds, the links resume, because electing a controller may need them.
    /// - Parameter reply: `nil` if the heartbeat got no reply.
    /// - Returns: the identity to present to peers, if it changes. The links are suspended by presenting an identity
    ///   whose cluster ID is 0.
    func updateLinkIdentity(_ identity: NodeIdentity, after reply: HeartbeatReply?) -> NodeIdentity? {
        // Change nothing if another node only relayed the map, because such a reply does not show whether a controller
        // is running.
        if let reply, reply.isRelay == true, reply.controller == nil { return nil }
        return state.locked { state in
            let shouldSuspend: Bool = state.isCopy || reply?.suspendsLinks == true && reply?.cluster == identity.cluster
            guard shouldSuspend != state.areLinksSuspended else { return nil }
            state.areLinksSuspended = shouldSuspend
            var presented: NodeIdentity = identity
            if shouldSuspend { presented.cluster = 0 }
            return presented
        }
    }
}
