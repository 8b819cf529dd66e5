import KVDocuments
import KVProtocols

/// The cluster's most recent events.
///
/// Events are stored in segments of 100, so that adding an event rewrites little data.
struct EventLog {
    static let capacity = 1000
    /// The maximum number of routine audit events (see `AuditRecord.isRoutine`). They do not count against `capacity`.
    static let routineCapacity = 200
    static let segmentLength: UInt64 = 100
    /// The number of segments, which is part of the stored format. A segment holds all events whose IDs `segment(of:)`
    /// maps to it.
    static let segmentCount: UInt64 = 11

    private(set) var events: [ClusterEvent] = []
    /// The segments with unsaved changes.
    private(set) var dirtySegments: Set<UInt64> = []
    private var nextID: UInt64 = 1

    init() {}

    /// Continues a stored log. The next ID skips ahead, because clients may have seen events that a crash then
    /// prevented from being stored (those of the last second), and the IDs of those events must not be reused.
    init(stored: [ClusterEvent]) {
        let ordered: [ClusterEvent] = stored.sorted { $0.id < $1.id }
        var routine: [ClusterEvent] = []
        for event in ordered where event.isRoutine {
            routine.append(event)
            Self.trimRoutine(&routine)
        }
        events = (ordered.filter { !$0.isRoutine }.suffix(EventLog.capacity) + routine).sorted { $0.id < $1.id }
        if let last = events.last { nextID = last.id + 16 }
    }

    mutating func append(
        _ kind: ClusterEvent.Kind, _ severity: ClusterEvent.Severity, _ message: String, node: String?,
        code: String? = nil, metrics: ClusterEvent.Metrics = ClusterEvent.Metrics(),
        audit: ClusterEvent.Audit? = nil, wall: Int
    ) -> ClusterEvent {
        var event = ClusterEvent(
            id: nextID, time: ControllerClock.iso8601Text(ofWallMilliseconds: wall), kind: kind, severity: severity,
            message: message,
            node: node, metrics: metrics)
        (event.code, event.audit) = (code, audit)
        nextID += 1
        events.append(event)
        // The stored copy of a removed event is deleted by the next write of its segment, or is dropped on loading.
        if event.isRoutine {
            Self.trimRoutine(&events)
        } else if events.count(where: { !$0.isRoutine }) > Self.capacity,
            let oldest = events.firstIndex(where: { !$0.isRoutine })
        {
            events.remove(at: oldest)
        }
        dirtySegments.insert(EventLog.segment(of: event.id))
        return event
    }

    /// Enforces `routineCapacity` by removing the oldest event with the most frequent combination of action and token,
    /// so that a flood displaces only events of its own kind.
    private static func trimRoutine(_ events: inout [ClusterEvent]) {
        let routine: [Int] = events.indices.filter { events[$0].isRoutine }
        guard routine.count > routineCapacity else { return }
        let groups = Dictionary(grouping: routine) { [events[$0].audit?.action, events[$0].audit?.token] }.values
        if let oldest = groups.max(by: { ($0.count, $1[0]) < ($1.count, $0[0]) })?.first { events.remove(at: oldest) }
    }

    static func segment(of id: UInt64) -> UInt64 { id / segmentLength % segmentCount }

    func events(inSegment segment: UInt64) -> [ClusterEvent] {
        events.filter { EventLog.segment(of: $0.id) == segment }
    }

    mutating func markStored(_ segments: Set<UInt64>) {
        dirtySegments.subtract(segments)
    }

    /// Up to `limit` events with IDs above `after`, oldest first. Without `after`, the newest events.
    func listEvents(after: UInt64?, limit: Int) -> [ClusterEvent] {
        guard let after else { return Array(events.suffix(max(0, limit))) }
        // This log has not issued the ID `after`. The client got it from a log that has since been lost, so every event
        // is new to that client.
        if after >= nextID { return Array(events.prefix(max(0, limit))) }
        return Array(events.drop { $0.id <= after }.prefix(max(0, limit)))
    }
}

extension ClusterEvent {
    /// Whether this is the audit event of an action that applications and scripts may perform arbitrarily often.
    var isRoutine: Bool { audit.map { AuditRecord.isRoutine($0.action) } ?? false }
}

extension ClusterEvent.Kind {
    /// The name of the event kind in log lines.
    var logName: String {
        switch self {
        case .rereplicationStarted: "re-replication started"
        case .rereplicationFinished: "re-replication finished"
        default: rawValue.split(separator: "_").joined(separator: " ")
        }
    }
}
