import KVPlacement
import KVProtocols

extension Controller {
    /// The names of live nodes that clients should avoid while there are others: nodes that were told to stop, that
    /// reach no other node, whose disk hangs, or whose heartbeat is late. O(nodes).
    public func doubtfulNodes() -> Set<String> {
        let now = clock.monotonic()
        let latest = max(1_000, 2 * settings.heartbeatMilliseconds + 200)
        let doubtful = state.members.filter { member in
            guard detector.isLive(member.id), let status = detector.status(of: member.id) else { return false }
            let report = reports[member.id]
            let others = state.members.filter { $0.id != member.id && detector.isLive($0.id) }
            let isAlone = !others.isEmpty && others.allSatisfy { report?.unreachable?.contains($0.id) == true }
            return report?.isStopping == true || isAlone || isUnresponsive(member.id) || now - status.lastHeard > latest
        }
        return Set(doubtful.map(\.name))
    }
}
