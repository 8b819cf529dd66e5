import KVDocuments
import KVProtocols
import KVSystem
import Synchronization

/// Remembers which partitions a recovery has lost, according to the controller's last reply to a heartbeat.
final class LossWatch: HeartbeatContributor {
    private let latest = Mutex<LossDocument?>(nil)

    var loss: LossDocument? { latest.locked { $0 } }

    func fill(_ heartbeat: inout Heartbeat) {}

    func observe(_ reply: HeartbeatReply?, to heartbeat: Heartbeat) {
        guard let reply, reply.verdict == .welcome, reply.isRelay != true else { return }
        latest.locked { $0 = reply.lostPartitions.map { LossDocument(partitions: $0, at: reply.lostAt ?? 0) } }
    }
}
