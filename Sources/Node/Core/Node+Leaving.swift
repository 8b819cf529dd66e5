import KVProtocols
import KVSystem
import KVTransport
import Synchronization

/// Stopping one node of a cluster that keeps serving: see `Shutdown`.
extension Node {
    private static let tellMilliseconds = 1_000
    private static let partMilliseconds: UInt64 = 500

    /// To be called when the node is told to stop, while it still answers clients. Hands its leads to other members and
    /// makes sure that the controller directs no more clients here. Returns after a fraction of a second, after some
    /// seconds at the latest, and at once when there are no other members.
    public func leave() async {
        rest.hurry()
        await core.leave()
        await farewell.isTold(within: .milliseconds(Node.tellMilliseconds))
    }

    /// Ends the operations of peers and makes sure that no message is in flight in either direction: a write whose
    /// answer is lost with a link has an unknown outcome.
    func partFromPeers() async {
        await core.finish()
        // Links keep messages in order. The answers to the first question follow everything that peers sent before they
        // knew that this node accepts nothing more; those to the second show that they have its refusals.
        for _ in 0..<2 {
            guard let connected = await core.report()?.connected, !connected.isEmpty else { return }
            let deadline = Clocks.monotonicMilliseconds() + Node.partMilliseconds
            await withTaskGroup(of: Void.self) { tasks in
                for peer in connected {
                    tasks.addTask {
                        // Any key will do: only the arrival of an answer matters.
                        let question = PeerRequest.replica(PartitionID(0), Key(unchecked: [UInt8(ascii: "k")]))
                        _ = await self.core.ask(peer, question, deadline: deadline)
                    }
                }
            }
        }
    }
}

/// The link to the controller, which remembers whether the controller was told that this node stops.
final class FarewellLink: ControllerLink {
    private struct State {
        var isTold = false
        var waiting: [CheckedContinuation<Void, Never>] = []
    }

    private let link: any ControllerLink
    private let state = Mutex(State())

    init(_ link: any ControllerLink) { self.link = link }

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        // A controller that can't be reached directs no clients here either.
        defer { if heartbeat.isStopping == true { release() } }
        return try await link.heartbeat(heartbeat)
    }

    func isTold(within limit: Duration) async {
        let timeout = Task {
            do { try await Task.sleep(for: limit) } catch { return }
            release()
        }
        await withCheckedContinuation { continuation in
            let isTold = state.locked { state in
                if !state.isTold { state.waiting.append(continuation) }
                return state.isTold
            }
            if isTold { continuation.resume() }
        }
        timeout.cancel()
    }

    private func release() {
        let waiting = state.locked { state in
            state.isTold = true
            defer { state.waiting = [] }
            return state.waiting
        }
        for continuation in waiting { continuation.resume() }
    }
}
