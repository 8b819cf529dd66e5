import Dispatch
import FoundationEssentials
import KVProtocols
import KVStorage
import KVSystem
import Logging
import Synchronization

/// Reports the periods in which this node lacked peers or was absent itself, so that a controller can record the
/// outages that it did not see.
///
/// The modification time of the data directory's marker shows the next process when this one stopped. That covers an
/// outage of all machines.
final class AbsenceReporter: HeartbeatContributor {
    /// From this cluster level on, every process that can open the data directory updates the marker's time.
    private static let markingLevel: Int = 12
    private static let markIntervalMilliseconds: Int = 1_000

    private let status: @Sendable () -> SystemStatus
    private let markerPath: String
    private let logger: Logger
    private let log: Mutex<AbsenceLog>
    /// When the marker is due; `nil` during an update, which blocks while the disk hangs.
    private let nextMarkAt = Mutex<Int?>(0)
    private let queue = DispatchQueue(label: "kv.alive")

    /// Blocks on the disk.
    init(
        _ directory: DataDirectory, heartbeatInterval: Duration, logger: Logger,
        status: @escaping @Sendable () -> SystemStatus
    ) throws {
        markerPath = "\(directory.path)/.kv/backend"
        self.logger = logger
        self.status = status
        let interval = Int(heartbeatInterval / .milliseconds(1))
        var stoppedAt: Int?
        if directory.currentLevel >= Self.markingLevel,
            let mark = try FileManager.default.attributesOfItem(atPath: markerPath)[.modificationDate] as? Date
        {
            let age: Int = Int(Date().timeIntervalSince(mark) * 1_000) - Self.markIntervalMilliseconds - interval
            stoppedAt = Self.now - max(0, age)
        }
        log = Mutex(AbsenceLog(stoppedAt: stoppedAt, heartbeatMilliseconds: interval))
    }

    private static var now: Int { Int(Clocks.monotonicMilliseconds()) }

    func fill(_ heartbeat: inout Heartbeat) {
        let (status, now, me): (SystemStatus, Int, NodeID) = (status(), Self.now, heartbeat.node)
        markIfDue(now: now)
        guard heartbeat.mapEpoch > 0 else { return log.locked { $0.forgetEarlierRun() } }
        let isWorking: Bool = heartbeat.health.ok && !heartbeat.findings.contains { $0.code == .diskStalled }
        let peers: [NodeID]? = status.map?.nodes.map(\.id).filter { $0 != me && !status.connectedPeers.contains($0) }
        let absences: [Absence] = log.locked { log in
            log.record(absent: isWorking ? peers ?? [me] : [me], by: me, now: now)
            return log.absences(now: now)
        }
        if !absences.isEmpty { heartbeat.absences = absences }
    }

    func observe(_ reply: HeartbeatReply?, to heartbeat: Heartbeat) {
        if reply?.verdict == .welcome, reply?.isRelay != true { log.locked { $0.dropDelivered(now: Self.now) } }
    }

    private func markIfDue(now: Int) {
        let isDue: Bool = nextMarkAt.locked { due in
            guard now >= due ?? .max else { return false }
            due = nil
            return true
        }
        guard isDue else { return }
        queue.async { [self] in
            do { try FileManager.default.setAttributes([.modificationDate: Date()], ofItemAtPath: markerPath) } catch {
                logger.debug("failed to record that the node is running", metadata: ["error": "\(error)"])
            }
            nextMarkAt.locked { $0 = now + Self.markIntervalMilliseconds }
        }
    }
}
