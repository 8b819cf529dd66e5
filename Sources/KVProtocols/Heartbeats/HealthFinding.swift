/// One fact about the health of a node or the cluster. Heartbeats, the status, alarm events and the console all carry
/// this value. Decisions use `code`, because the wording of `message` may change.
package struct HealthFinding: Hashable, Sendable {
    package enum Severity: String, Sendable, Encodable {
        case info, warning, error
    }

    package var code: ReasonCode
    package var message: String
    /// The name of the affected node; `nil` for the whole cluster, and in a node's report about itself.
    package var node: String?
    /// How long a stall has lasted; `nil` for other findings.
    package var milliseconds: UInt64?

    package init(_ code: ReasonCode, _ message: String, node: String? = nil, milliseconds: UInt64? = nil) {
        self.code = code
        self.message = message
        self.node = node
        self.milliseconds = milliseconds
    }

    /// The severity follows from the code, so that every view ranks a finding alike.
    package var severity: Severity {
        switch code {
        case .draining, .drained, .stopping: .info
        case .noQuorum, .massFailure, .recoveryNeeded, .leftBehind, .clusterSplit, .controllerStorageFailed,
            .nodeFailed, .nodeRejected, .storageFailed, .eventLoopBlocked, .replicaQuarantined, .backendCorrupt:
            .error
        default: .warning
        }
    }

    /// The same finding, attributed to the node.
    package func about(_ name: String) -> HealthFinding {
        HealthFinding(code, message, node: name, milliseconds: milliseconds)
    }
}

extension HealthFinding: Codable {
    private enum CodingKeys: String, CodingKey {
        case code, message, node, severity
        case milliseconds = "duration_ms"
    }

    package init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        self.init(
            try fields.decode(ReasonCode.self, forKey: .code), try fields.decode(String.self, forKey: .message),
            node: try fields.decodeIfPresent(String.self, forKey: .node),
            milliseconds: try fields.decodeIfPresent(UInt64.self, forKey: .milliseconds))
    }

    package func encode(to encoder: any Encoder) throws {
        var fields = encoder.container(keyedBy: CodingKeys.self)
        try fields.encode(code, forKey: .code)
        try fields.encode(message, forKey: .message)
        try fields.encodeIfPresent(node, forKey: .node)
        try fields.encode(severity, forKey: .severity)
        try fields.encodeIfPresent(milliseconds, forKey: .milliseconds)
    }
}

extension Heartbeat.Health {
    package init(ok: Bool, findings: [HealthFinding]) {
        self.init(ok: ok)
        for finding in findings { add(finding) }
    }

    package mutating func add(_ finding: HealthFinding) {
        findings = (findings ?? []) + [finding]
        reasons.append(finding.message)
    }
}

extension Heartbeat {
    /// The problems that the node reports. A node of release 0.6.0 sends a code only with its `conditions`, whose
    /// messages it repeats in `reasons`.
    package var findings: [HealthFinding] {
        health.findings
            ?? health.reasons.map { text in
                conditions?.first { $0.message == text } ?? HealthFinding(.nodeReported, text)
            }
    }

    package var isRolledBack: Bool { conditions?.contains { $0.code == .rolledBack } ?? false }
}
