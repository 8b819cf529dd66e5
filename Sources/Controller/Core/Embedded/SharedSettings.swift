package import KVProtocols

/// The settings that an embedded controller keeps in its replicated state. If they were not stored, each failover would
/// apply the configuration file of another node.
struct SharedSettings: Hashable, Sendable, Codable {
    private let policy: ReplicationPolicy
    private var nodes: [String]
    /// The heartbeat interval. This and the next two durations are in milliseconds.
    private let heartbeat: Int
    private let failAfter: Int
    private let replaceAfter: Int
    private let movesInFlight: Int
    private let movesPerNode: Int
    /// `true` if zone isolation is on. Otherwise `nil` instead of `false`, so that the encoding and the checksum equal
    /// those of older releases.
    private let isolatesZones: Bool?

    init(_ settings: ControllerSettings) {
        policy = settings.policy
        nodes = settings.nodes
        heartbeat = settings.heartbeatMilliseconds
        failAfter = settings.failAfterMilliseconds
        replaceAfter = settings.replaceAfterMilliseconds
        movesInFlight = settings.movesInFlight
        movesPerNode = settings.movesPerNode
        isolatesZones = settings.isolatesZones ? true : nil
    }

    /// The settings in a member's latest heartbeat, if they differ from the stored settings and are in the range that a
    /// configuration file allows.
    static func reportedChange(in view: ClusterView) -> SharedSettings? {
        let stored = view.state.settings?.checksum
        for member in view.state.members {
            guard let report = view.heartbeats[member.id], report.settingsChecksum != stored, let new = decoded(report)
            else { continue }
            let numbers = [new.heartbeat, new.failAfter, new.replaceAfter, new.movesInFlight, new.movesPerNode]
            if numbers.allSatisfy({ 0...86_400_000 ~= $0 }) { return new }
        }
        return nil
    }

    func applied(to local: ControllerSettings) -> ControllerSettings {
        var settings = local
        (settings.policy, settings.nodes, settings.heartbeatMilliseconds) = (policy, nodes, heartbeat)
        (settings.failAfterMilliseconds, settings.replaceAfterMilliseconds) = (failAfter, replaceAfter)
        (settings.movesInFlight, settings.movesPerNode) = (movesInFlight, movesPerNode)
        settings.isolatesZones = isolatesZones == true
        return settings
    }

    var checksum: UInt32 {
        let numbers = [
            policy.replicas, policy.write, policy.read, heartbeat, failAfter, replaceAfter, movesInFlight, movesPerNode,
        ]
        let flags: [String] = isolatesZones == true ? ["isolate_zones"] : []
        return CRC32C.checksum(Array((numbers.map { String($0) } + nodes + flags).joined(separator: "\n").utf8))
    }

    /// Whether the settings in the configuration file of the heartbeat's sender differ from `self`. A name that is in
    /// only one of the two node lists is no difference if that node has been invited, admitted or removed.
    func differs(from report: Heartbeat, _ view: ClusterView) -> Bool {
        guard report.settingsChecksum ?? checksum != checksum else { return false }
        // The heartbeat carries the full settings only every few seconds, and only from a node with a control port. For
        // such a node, wait for the full settings instead of reporting a checksum mismatch.
        guard var other = Self.decoded(report) else { return report.settings != nil || report.controlAddress == nil }
        let invited: [String] = (view.state.invitations ?? []).map(\.name)
        let names: Set<String> = Set(nodes).symmetricDifference(other.nodes).subtracting(invited)
        other.nodes = nodes
        return other != self || names.contains { view.state.node(named: $0) == nil }
    }

    private static func decoded(_ report: Heartbeat) -> SharedSettings? {
        guard let text = report.settings,
            case .success(let settings) = Result(catching: {
                try StateCoding.decode(Array(text.utf8)) as SharedSettings
            })
        else { return nil }
        return settings
    }

    /// Whether every node that has a configuration file reports these settings.
    func isReportedByAllNodes(_ view: ClusterView) -> Bool {
        let reports = view.state.members.map { view.heartbeats[$0.id] }
        return reports.allSatisfy { $0 != nil } && Set(reports.compactMap { $0?.settingsChecksum }) == [checksum]
    }
}

extension ControllerSettings {
    /// The checksum of the settings that must match in all configuration files before an embedded controller applies
    /// them.
    package var checksum: UInt32 { SharedSettings(self).checksum }

    /// The shared settings as JSON, for `Heartbeat.settings`.
    package func sharedSettingsJSON() throws(StorageError) -> String {
        String(decoding: try StateCoding.encode(SharedSettings(self)), as: UTF8.self)
    }
}
