import KVProtocols

/// The rejected processes, by node name.
///
/// When two processes use one name, accepted and rejected heartbeats alternate. The whole series is reported as one
/// incident, which ends when the rejected process stops sending heartbeats.
struct Rejections {
    private static let maximumEventsPerIncident = 8

    private struct Incident {
        var reason: String
        var process: (incarnation: UInt64, boot: UInt64, address: String)
        var rejectedAt: Int
        var loggedReasons: [String]
        var isNameShared: Bool
        var isLastHeartbeatRejected = true
    }

    private var incidents: [String: Incident] = [:]

    /// Why the latest heartbeat under this name was rejected; `nil` if it was accepted.
    subscript(name: String) -> String? { incidents[name].flatMap { $0.isLastHeartbeatRejected ? $0.reason : nil } }

    /// The rejection reason to show in the API's responses. If two processes use the name, the reason is returned even
    /// when the latest heartbeat was accepted.
    func displayedReason(_ name: String) -> String? {
        self[name] ?? incidents[name].flatMap { $0.isNameShared ? $0.reason : nil }
    }

    func wasRejected(_ name: String, after time: Int) -> Bool { incidents[name].map { $0.rejectedAt > time } ?? false }

    /// Records a rejected heartbeat.
    /// - Returns: whether the reason is new in this incident.
    mutating func recordRejection(_ heartbeat: Heartbeat, _ reason: String, now: Int) -> Bool {
        let old = incidents[heartbeat.name]
        let loggedReasons = old?.loggedReasons ?? []
        let isNew = !loggedReasons.contains(reason) && loggedReasons.count < Self.maximumEventsPerIncident
        incidents[heartbeat.name] = Incident(
            reason: reason, process: (heartbeat.incarnation, heartbeat.boot, heartbeat.address), rejectedAt: now,
            loggedReasons: isNew ? loggedReasons + [reason] : loggedReasons,
            isNameShared: old.map { $0.isNameShared || !$0.isLastHeartbeatRejected } ?? false)
        return isNew
    }

    /// Records an accepted heartbeat.
    /// - Returns: whether the heartbeat ends an incident. It does if it comes from the process that was rejected, or if
    ///   no heartbeat has been rejected for `quietPeriod` milliseconds.
    mutating func recordAcceptance(_ heartbeat: Heartbeat, now: Int, quietPeriod: Int) -> Bool {
        guard let incident = incidents[heartbeat.name] else { return false }
        let isSameProcess = incident.process == (heartbeat.incarnation, heartbeat.boot, heartbeat.address)
        guard isSameProcess || now - incident.rejectedAt >= quietPeriod else {
            incidents[heartbeat.name]?.isLastHeartbeatRejected = false
            return false
        }
        forget(heartbeat.name)
        return true
    }

    mutating func forget(_ name: String) { incidents[name] = nil }
}
