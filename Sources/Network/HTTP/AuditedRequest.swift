package import HTTPTypes
internal import HummingbirdCore
internal import KVProtocols
internal import KVSecurity
internal import KVSystem
internal import Logging
internal import NIOCore

/// A request that belongs in the audit trail. Confined to the request's task.
///
/// The server audits every method other than GET and HEAD, except on `exemptPrefixes` and `exemptPaths`. A new route is
/// therefore audited automatically. Its method and path serve as the action's name unless `actionNames` has an entry
/// for it. The only audited read is the export of tokens.
package final class AuditedRequest {
    /// The header that carries the client's address in a forwarded request. Its name begins with `x-` because older
    /// servers reject unknown headers that begin with `kv-`.
    package static let clientHeader = "x-kv-client"

    /// The paths that are not audited: single-key writes, reads that use POST, and traffic between the cluster's
    /// processes.
    private static let exemptPrefixes = ["/kv/", "/ttl/", "/internal/"]
    private static let exemptPaths: Set<Substring> = [
        "/batch", "/txn", "/session", "/redis/describe", "/backup/cut", "/backup/scans",
    ]
    private static let actionNames = [
        "POST /tokens": "token.add", "DELETE /tokens": "token.revoke", "POST /tokens/restore": "token.restore",
        "POST /join": "node.invite", "POST /alarm/acknowledge": "alarm.acknowledge", "PUT /policy": "policy.set",
        "POST /upgrade/finish": "upgrade.finish", "POST /controller/retire": "controller.retire",
        "POST /recover": "cluster.recover", "POST /restore/floor": "snapshot.restore",
        "DELETE /keys": "keys.delete_prefix", "POST /bootstrap": "cluster.bootstrap",
        "POST /backup/report": "snapshot.report", "GET /tokens/backup": "token.export",
    ]
    /// The audit action for each value of the `action` parameter of `/backup/report`.
    private static let snapshotReportActions = ["save": "snapshot.save", "restore": "snapshot.restore_end"]
    /// The query parameters to record. Other parameters are omitted because they could hold a value or a secret.
    /// `prefix` is last because it is free text.
    private static let recordedParameters = [
        "name", "node", "id", "rights", "ttl", "configured", "from", "accept_loss", "restored", "include", "exclude",
        "stopped", "replace", "mode", "keys", "bytes", "written", "present", "deleted", "skipped", "rejected", "all",
        "split", "partitions", "prefix",
    ]

    package let action: String
    /// The object of the action, as `name=value` pairs. An endpoint can add details that it has parsed from the body.
    package var target: String
    /// Whether the request was forwarded to another process, and that process has responded. The other process records
    /// the action, so this one does not.
    package var isForwarded = false
    /// Whether the request only repeated an earlier one and changed nothing, as when a client polls. Such a request is
    /// not recorded.
    package var isRepetition: Bool = false
    /// The client's address, as `host:port`.
    package private(set) var client = ""
    /// The address of the process that forwarded the request; `nil` if the request came directly from the client.
    private var forwarderAddress: String?
    /// The outcome to record if the request succeeds.
    private var successOutcome: AuditRecord.Outcome = .ok
    /// The request's `prefix` parameter, which is a key prefix.
    private var prefix: String?
    /// Set for the start and the end of a snapshot restore.
    private var restore: AuditRecord.Restore?
    /// Whether the request is a prefix delete with a cursor, and so may continue an earlier request. This is not proof,
    /// because any client can forge a cursor.
    package var hasCursor: Bool = false

    /// Returns `nil` for a request that is not audited.
    package init?(_ method: HTTPRequest.Method, path: Substring, query: Substring?) {
        guard method != .get || path == "/tokens/backup", method != .head,
            !Self.exemptPrefixes.contains(where: { path.utf8.starts(with: $0.utf8) }),
            !Self.exemptPaths.contains(path)
        else { return nil }
        let parameters = Self.parameters(in: query)
        func isSet(_ name: String) -> Bool { parameters[name].flatMap(QueryParameters.boolean(spelled:)) ?? false }
        var fields = Self.recordedParameters.compactMap { name in parameters[name].map { "\(name)=\($0)" } }
        let parts = path.split(separator: "/")
        if parts.first == "nodes", parts.count >= 2 {
            if isSet("plan") { return nil }
            action = "node.\(parts.count == 2 ? "remove" : parts[2].replacing("-", with: "_"))"
            fields.insert("name=\(Self.decoded(parts[1].utf8))", at: 0)
        } else {
            if path == "/keys", isSet("dry_run") { return nil }
            hasCursor = path == "/keys" && parameters["cursor", default: ""] != ""
            // A snapshot restore raises the lower bound for new versions (the version floor) with one request for each
            // partition, starting with partition 0. Audit only the first request.
            if path == "/restore/floor", parameters["partition"].flatMap({ Int($0) }) != 0 { return nil }
            let methodAndPath = "\(method.rawValue) \(path)"
            let reportAction: String? =
                path == "/backup/report" ? Self.snapshotReportActions[parameters["action", default: ""]] : nil
            action = reportAction ?? Self.actionNames[methodAndPath] ?? methodAndPath
            if action == "snapshot.restore" || action == "cluster.bootstrap" && parameters["from"] != nil {
                successOutcome = .started
            }
            if reportAction != nil, let outcome = parameters["outcome"].flatMap(AuditRecord.Outcome.init) {
                successOutcome = outcome
            }
        }
        target = fields.joined(separator: " ")
        prefix = parameters["prefix"]
        guard action.hasPrefix("snapshot.restore") else { return }
        restore = AuditRecord.Restore(
            prefix: prefix ?? "", partitions: parameters["partitions"], rejected: parameters["rejected"] ?? "0" != "0")
    }

    /// Whether the value of `clientHeader` has the length and the characters of an IP address with a port.
    static func isAddress(_ text: String) -> Bool {
        (1...64).contains(text.utf8.count) && text.utf8.allSatisfy("0123456789abcdef.:[]".utf8.contains)
    }

    /// Determines the client's address. With security enabled, `clientHeader` is trusted only if the sender's
    /// certificate belongs to a node or controller of this cluster.
    func identifyClient(_ request: RequestContext, over channel: any Channel, _ serverState: SharedServerState)
        async throws
    {
        let (host, port) = (channel.remoteAddress?.ipAddress ?? "unknown", channel.remoteAddress?.port ?? 0)
        client = host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
        guard let claimedClient = request.headers.first(where: { $0.name.canonicalName == Self.clientHeader })?.value,
            Self.isAddress(claimedClient)
        else { return }
        if let certificates = serverState.security.certificates,
            try await !serverState.certificateGate.hasMemberStanding(channel, certificates)
        {
            return
        }
        (client, forwarderAddress) = (claimedClient, client)
    }

    /// Runs the endpoint, and records the action unless it was rejected.
    func perform(
        _ request: RequestContext, _ route: Route, _ serverState: SharedServerState, _ logger: Logger
    ) async throws -> Response {
        func record(_ outcome: AuditRecord.Outcome) async {
            let token = serverState.security.access == nil ? nil : request.grant.name
            if action == "keys.delete_prefix" {
                // Record a prefix delete only once, not for each of its pages. The sender's port is omitted, because it
                // changes with each connection.
                let deletionID = "\(token ?? "") \(client.split(separator: ":").dropLast()) \(target)"
                let hasSeenEarlierPage = serverState.security.audit.recordPage(
                    of: deletionID, now: Clocks.monotonicMilliseconds())
                if hasSeenEarlierPage, hasCursor { return }
            }
            if restore != nil { limitPrefix(to: request.grant) }
            var record = AuditTrail.log(
                action, target: target, token: token, client: client, via: forwarderAddress, outcome: outcome,
                to: logger)
            record.restore = restore
            if await !serverState.deliverAudit(record) { serverState.security.audit.enqueue(record) }
        }
        do {
            let response = try await route.respond(request)
            if !isForwarded, !isRepetition, response.status.kind == .successful { await record(successOutcome) }
            return response
        } catch {
            if let outcome = outcome(after: error) { await record(outcome) }
            throw error
        }
    }

    /// Narrows the recorded prefix to the token's prefix. A restore cannot cover more keys than its token may write,
    /// whatever its client reports.
    private func limitPrefix(to grant: Grant) {
        guard !(prefix ?? "").utf8.starts(with: grant.prefix) else { return }
        let otherFields = String(
            decoding: target.utf8.dropLast(prefix.map { "prefix=\($0)".utf8.count } ?? 0), as: UTF8.self)
        let allowed = String(decoding: grant.prefix, as: UTF8.self)
        restore?.prefix = allowed
        let prefixField = "prefix=\(allowed)"
        target =
            otherFields.isEmpty || otherFields.hasSuffix(" ")
            ? otherFields + prefixField : "\(otherFields) \(prefixField)"
    }

    /// The outcome to record after `error`; `nil` if the request had no effect.
    private func outcome(after error: any Error) -> AuditRecord.Outcome? {
        guard let problem = error as? Problem, problem.outcome != .unknown else { return .unknown }
        // A token that is limited to a prefix may not raise the version floor. The CLI of 0.6.0 writes its keys after
        // that rejection, and the audit trail must not miss that restore.
        return action == "snapshot.restore" && problem.status == .forbidden ? .started : nil
    }

    /// Parses the query leniently, because the endpoint rejects a malformed query.
    private static func parameters(in query: Substring?) -> [String: String] {
        var parameters: [String: String] = [:]
        for pair in (query ?? "").utf8.split(separator: UInt8(ascii: "&")) {
            let name = pair.prefix { $0 != UInt8(ascii: "=") }
            parameters[decoded(name)] = decoded(pair.dropFirst(name.count + 1))
        }
        return parameters
    }

    private static func decoded(_ text: Substring.UTF8View) -> String {
        String(decoding: percentDecoded(text, plusIsSpace: true) ?? [], as: UTF8.self)
    }
}
