import KVDocuments
import KVProtocols
import Logging

/// Writes cluster events to the event log and to the process log.
final class EventRecorder {
    private(set) var eventLog: EventLog
    let logger: Logger
    private let clock: ControllerClock

    init(stored: [ClusterEvent], logger: Logger, clock: ControllerClock) {
        eventLog = EventLog(stored: stored)
        self.logger = logger
        self.clock = clock
    }

    func log(
        _ kind: ClusterEvent.Kind, _ severity: ClusterEvent.Severity, _ message: String, node: String? = nil,
        code: ReasonCode? = nil, _ metrics: ClusterEvent.Metrics = ClusterEvent.Metrics()
    ) {
        let event = eventLog.append(
            kind, severity, message, node: node, code: code?.rawValue, metrics: metrics, wall: clock.wall())
        Self.write(event, to: logger)
    }

    /// Logs an alarm with the finding's code, node, severity and message.
    func raise(_ finding: HealthFinding, _ metrics: ClusterEvent.Metrics = ClusterEvent.Metrics()) {
        let severity = ClusterEvent.Severity(rawValue: finding.severity.rawValue)
        log(.alarmRaised, severity, finding.message, node: finding.node, code: finding.code, metrics)
    }

    /// Adds an audit event. It writes no log line, because the process that performed the audited action has already
    /// logged that action.
    func appendAudit(_ audit: ClusterEvent.Audit, _ message: String) {
        _ = eventLog.append(.audit, .info, message, node: nil, audit: audit, wall: clock.wall())
    }

    func markStored() { eventLog.markStored(eventLog.dirtySegments) }

    private static func write(_ event: ClusterEvent, to logger: Logger) {
        let level: Logger.Level =
            event.severity == .info ? .notice : event.severity == .warning ? .warning : .error
        var metadata: Logger.Metadata = ["kv.event": "\(event.id)"]
        if let node = event.node { metadata["kv.node"] = "\(node)" }
        logger.log(level: level, "\(event.kind.logName): \(event.message)", metadata: metadata)
    }
}
