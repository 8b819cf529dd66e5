import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols

/// Tracks compaction requests, and produces the events and health notes about nodes that rewrite their backends. The
/// nodes do the work and keep serving, so nothing here affects placement or has to survive a restart of the controller.
struct BackendChanges {
    private struct Request {
        var id: UInt64
        var boot: UInt64
        var expiresAt: Int
    }

    private static let requestLifetimeMilliseconds = 30_000
    /// The maximum number of characters of a node-supplied string that a message includes.
    private static let maximumTextLength = 500

    private var requests: [NodeID: Request] = [:]
    private var reportedChanges: [NodeID: BackendChange] = [:]

    /// Queues a compaction request for the node. Repeating the call before the node has begun is harmless.
    /// - Returns: `false` for such a repeated call.
    mutating func requestCompaction(of name: String, _ view: ClusterView, wall: Int) throws(ControllerError) -> Bool {
        let node = try view.member(name)
        guard view.detector.isLive(node.id), let report = view.heartbeats[node.id] else {
            throw ControllerError(.conflict, "\(name) is not up. \(Advice.statusHint)")
        }
        if let change = report.backendChange, change.state == .running {
            throw ControllerError(.conflict, "\(Self.progressText(of: change, on: name)). Wait until it has finished.")
        }
        guard pendingRequestID(for: report, now: view.now) == nil else { return false }
        let wallMilliseconds = UInt64(max(0, wall))
        requests[node.id] = Request(
            id: report.backendChange?.id == wallMilliseconds ? wallMilliseconds + 1 : wallMilliseconds,
            boot: report.boot,
            expiresAt: view.now + Self.requestLifetimeMilliseconds)
        return true
    }

    /// The ID of the compaction request to send in the reply to this heartbeat, if any.
    func pendingRequestID(for heartbeat: Heartbeat, now: Int) -> UInt64? {
        guard let request = requests[heartbeat.node], request.boot == heartbeat.boot, now < request.expiresAt,
            request.id != heartbeat.backendChange?.id
        else { return nil }
        return request.id
    }

    mutating func recordHeartbeat(_ heartbeat: Heartbeat, _ view: ClusterView, events: EventRecorder) {
        guard let change = heartbeat.backendChange else { return }
        let previous = reportedChanges.updateValue(change, forKey: heartbeat.node)
        guard previous?.id != change.id || previous?.state != change.state else { return }
        let (kind, message) = Self.event(for: change, on: heartbeat.name)
        // A node keeps reporting its last backend change, so an earlier controller may have logged this event already.
        if previous == nil {
            let kinds: [ClusterEvent.Kind] = [.backendChangeStarted, .backendChangeFinished, .backendChangeFailed]
            let last = events.eventLog.events.last { $0.node == heartbeat.name && kinds.contains($0.kind) }
            guard last?.message != message else { return }
        }
        events.log(kind, change.state == .failed ? .warning : .info, message, node: heartbeat.name)
    }

    mutating func forget(_ node: NodeID) {
        requests[node] = nil
        reportedChanges[node] = nil
    }

    static func notes(_ view: ClusterView) -> [String] {
        var (notes, migratableNodes): ([String], [String]) = ([], [])
        for member in view.state.members.sorted(by: { $0.name < $1.name }) where view.detector.isLive(member.id) {
            guard let report = view.heartbeats[member.id] else { continue }
            if let change = report.backendChange, change.state != .finished {
                let isRunning = change.state == .running
                notes.append(
                    isRunning ? progressText(of: change, on: member.name) : event(for: change, on: member.name).message)
            } else if report.gainsFromMigration == true {
                migratableNodes.append(member.name)
            }
        }
        guard let first = migratableNodes.first else { return notes }
        return notes + [
            "A newer disk format would make \(migratableNodes.joined(separator: ", ")) smaller and faster. To migrate, run kv "
                + "backend compact \(migratableNodes.count == 1 ? first : "--all")"
        ]
    }

    private static func activityText(_ change: BackendChange) -> String {
        let (from, to) = (change.from.prefix(maximumTextLength), change.to.prefix(maximumTextLength))
        return change.isCompaction ? "compacting its \(to) backend" : "changing its backend from \(from) to \(to)"
    }

    private static func progressText(of change: BackendChange, on name: String) -> String {
        "\(name) is \(activityText(change)): \(change.percent)% done"
    }

    private static func event(for change: BackendChange, on name: String) -> (kind: ClusterEvent.Kind, message: String)
    {
        switch change.state {
        case .running: return (.backendChangeStarted, "\(name) is \(activityText(change))")
        case .finished:
            let sizes = "\(Wording.bytes(change.bytesBefore)) before, \(Wording.bytes(change.bytesAfter ?? 0)) now"
            return (.backendChangeFinished, "\(name) has finished \(activityText(change)): \(sizes)")
        case .failed:
            let reason = (change.error ?? "").prefix(maximumTextLength)
            let outcome = change.isCompaction ? "It keeps serving" : "It keeps serving, and will try again"
            return (.backendChangeFailed, "\(name) could not finish \(activityText(change)) (\(reason)). \(outcome)")
        }
    }
}
