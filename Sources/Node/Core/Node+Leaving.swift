import KVProtocols
import KVSystem
import KVPeers
import Synchronization

/// Graceful shutdown of one node while the cluster keeps serving: see `Shutdown`.
extension Node {
    private static let stopNoticeTimeoutMilliseconds = 1_000
    private static let drainMilliseconds: UInt64 = 500

    /// Transfers the node's leaderships to other replicas, and ensures that the controller stops directing clients
    /// here. Call it at the start of a shutdown, while the node still serves clients. Usually returns within a fraction
    /// of a second, and within a few seconds at the latest. Returns immediately if there are no other replicas.
    public func leave() async {
        heartbeatTimer.wakeEarly()
        await core.transferLeadership()
        await stopNoticeLink.waitUntilNotified(timeout: .milliseconds(Node.stopNoticeTimeoutMilliseconds))
    }

    /// Finishes the operations that peers have forwarded, and ensures that no message is in flight in either direction.
    /// If a link closed with a write's reply in flight, that write's outcome would be unknown.
    func drainPeers() async {
        await core.drainOperations()
        // Each peer gets two requests, one after the other, and their replies never overtake earlier requests or
        // replies. A peer's first reply therefore arrives after everything that it sent before it learned that this
        // node accepts no more operations. Its second reply shows that it has received this node's rejections of those
        // operations.
        for _ in 0..<2 {
            guard let connected = await core.report()?.connectedPeers, !connected.isEmpty else { return }
            let deadline = Clocks.monotonicMilliseconds() + Node.drainMilliseconds
            await withTaskGroup(of: Void.self) { tasks in
                for peer in connected {
                    tasks.addTask {
                        // Any key will do: only the arrival of a reply matters.
                        let peerRequest = PeerRequest.replica(PartitionID(0), Key(unchecked: [UInt8(ascii: "k")]))
                        _ = await self.core.sendRequest(peer, peerRequest, deadline: deadline)
                    }
                }
            }
        }
    }
}

/// Wraps the link to the controller, and tracks whether the controller has been notified that this node is stopping.
final class StopNoticeLink: ControllerLink {
    private struct State {
        var isNotified = false
        var waiters: [CheckedContinuation<Void, Never>] = []
    }

    private let link: any ControllerLink
    private let state = Mutex(State())

    init(_ link: any ControllerLink) { self.link = link }

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        // A failed heartbeat also ends the wait, because an unreachable controller does not direct clients to this
        // node.
        defer { if heartbeat.isStopping == true { resumeWaiters() } }
        return try await link.heartbeat(heartbeat)
    }

    /// Returns once a heartbeat that announces the shutdown has been delivered or has failed, or after the timeout.
    func waitUntilNotified(timeout limit: Duration) async {
        let timeout = Task {
            do { try await Task.sleep(for: limit) } catch { return }
            resumeWaiters()
        }
        await withCheckedContinuation { continuation in
            let isNotified = state.locked { state in
                if !state.isNotified { state.waiters.append(continuation) }
                return state.isNotified
            }
            if isNotified { continuation.resume() }
        }
        timeout.cancel()
    }

    private func resumeWaiters() {
        let waiters = state.locked { state in
            state.isNotified = true
            defer { state.waiters = [] }
            return state.waiters
        }
        for continuation in waiters { continuation.resume() }
    }
}
