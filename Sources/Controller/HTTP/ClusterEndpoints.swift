internal import HTTPTypes
internal import HummingbirdCore
internal import KVController
internal import KVDocuments
internal import KVHTTP
internal import KVProtocols
internal import NIOCore

/// The endpoints for the cluster map, and for operators' requests about the whole cluster.
struct ClusterEndpoints {
    private static let maximumPolicyBytes = 4 << 10

    let service: any ControllerService

    func health(_ request: RequestContext) async throws -> Response {
        var health: HealthDocument = try await service.readWithoutBlocking { await $0.health() }
        if case .relayed(let origin) = ForwardingMark(request),
            await service.members().contains(where: { $0.name == origin })
        {
            let note: String =
                "\(origin) is running but cannot reach the controller, so this status came through a peer. Check the "
                + "link from \(origin) to \(health.active ?? "the controller")"
            health.notes = [note] + health.notes
            // Omit the advice about `origin`, because that advice assumes that the node is down.
            let advice: [AdviceDocument] = (health.advice ?? []).filter { !$0.nodes.contains(origin) }
            health.advice = advice.isEmpty ? nil : advice
        }
        return try JSON.response(health)
    }

    /// `/map` returns the cluster map, and with `?key=` only the location of that key.
    func map(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head)
        let query = try QueryParameters(request.query, allowed: ["key"])
        guard let key = query.bytes("key") else {
            return try JSON.response(await service.readWithoutBlocking { try await $0.map() })
        }
        guard let text = String(validating: key, as: UTF8.self) else {
            throw Problem.badRequest("bad_key", KeyError.notUTF8.description)
        }
        return try JSON.response(await service.readWithoutBlocking { try await $0.map(key: text) })
    }

    func history(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head)
        let query = try QueryParameters(request.query, allowed: ["range", "node"])
        let ranges = HistoryDocument.Range.allCases
        guard let range = HistoryDocument.Range(rawValue: try query.text("range") ?? ranges[0].rawValue) else {
            let validNames = ranges.map(\.rawValue).joined(separator: ", ")
            throw Problem.badRequest("bad_parameter", "range must be one of \(validNames)")
        }
        return try JSON.response(await service.history(range, of: query.text("node")))
    }

    func acknowledgeAlarm(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.post)
        let isSplit: Bool = try QueryParameters(request.query, allowed: ["split"]).boolean("split") == true
        let names: [String] = try await isSplit ? service.dismissSplit() : service.acknowledgeAlarm()
        return try JSON.response(AcknowledgedDocument(acknowledged: names))
    }

    func finishUpgrade(_ request: RequestContext) async throws -> Response {
        _ = try QueryParameters(request.query, allowed: [])
        try request.requireMethod(.post)
        try await service.finishUpgrade()
        return try JSON.response(await service.upgradeStatus())
    }

    func retireController(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.post)
        _ = try QueryParameters(request.query, allowed: [])
        try await service.retire()
        return try JSON.response(RetirementDocument())
    }

    /// GET returns the plan of a recovery; POST applies it.
    func recover(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head, .post)
        let query = try QueryParameters(
            request.query, allowed: ["accept_loss", "restored", "include", "exclude", "stopped", "plan"])
        func names(_ parameter: String) throws -> [String] {
            try query.text(parameter)?.split(separator: ",").map(String.init) ?? []
        }
        var recovery = RecoveryRequest(
            acceptsLoss: try query.boolean("accept_loss") ?? false, restored: try names("restored"),
            isDryRun: request.method != .post)
        (recovery.included, recovery.excluded) = (try names("include"), try names("exclude"))
        (recovery.stopped, recovery.plan) = (try names("stopped"), try query.text("plan"))
        guard Set(recovery.included).isDisjoint(with: recovery.excluded) else {
            throw Problem.badRequest("bad_parameter", "a node cannot be both included and excluded")
        }
        return try JSON.response(await service.recover(recovery))
    }

    // MARK: Policy

    func policy(_ request: RequestContext) async throws -> Response {
        _ = try QueryParameters(request.query, allowed: [])
        if request.method == .put {
            let policy = try await requestedPolicy(request)
            request.audit?.target =
                "replicas=\(policy.replicas) write_quorum=\(policy.write) read_quorum=\(policy.read)"
            try await service.setPolicy(policy)
        } else {
            try request.requireMethod(.get, .head, .put)
        }
        return try JSON.response(await service.policy())
    }

    func policyPlan(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head)
        let query = try QueryParameters(request.query, allowed: ["replicas", "write_quorum", "read_quorum"])
        guard let replicas = try query.integer("replicas", in: 1...9) else {
            throw Problem.badRequest("bad_parameter", "replicas is required")
        }
        let body = PolicyDocument.UpdateBody(
            replicas: replicas, writeQuorum: try query.integer("write_quorum", in: 1...9),
            readQuorum: try query.integer("read_quorum", in: 1...9))
        return try JSON.response(await service.plan(for: Self.policy(body)))
    }

    /// Rejects unknown and repeated fields, which `Decodable` would ignore. The read-only fields of `GET /policy` are
    /// allowed, so that a client can edit that document and send it back.
    private static func checkPolicyFields(_ json: inout JSONScanner) throws(JSONError) {
        try json.object { (name, json) throws(JSONError) in
            switch name {
            case "replicas", "write_quorum", "read_quorum", "nodes", "partitions_left":
                if !json.acceptNull() { _ = try json.double() }
            case "source", "pending", "unapplied": _ = try json.string()
            default: throw json.error("unknown field \"\(name)\"; use replicas, write_quorum and read_quorum")
            }
        }
    }

    /// The policy in the request's body; quorums default to majorities.
    private func requestedPolicy(_ request: RequestContext) async throws -> ReplicationPolicy {
        let bytes = try await request.body.collect(upTo: Self.maximumPolicyBytes)
        let body: PolicyDocument.UpdateBody
        do {
            body = try JSON.decode(PolicyDocument.UpdateBody.self, from: bytes)
            try bytes.withJSON { (json: inout JSONScanner) throws(JSONError) in try Self.checkPolicyFields(&json) }
        } catch let error as JSONError {
            throw Problem.badRequest("bad_policy", "invalid policy at \(error)")
        } catch {
            throw Problem.badRequest(
                "bad_policy",
                "the body must be a JSON object such as {\"replicas\": 3, \"write_quorum\": 2, \"read_quorum\": 2}")
        }
        return try Self.policy(body)
    }

    private static func policy(_ body: PolicyDocument.UpdateBody) throws -> ReplicationPolicy {
        // This limit is far above any valid policy. It only ensures that the arithmetic on these numbers cannot
        // overflow.
        guard [body.replicas, body.writeQuorum ?? 1, body.readQuorum ?? 1].allSatisfy({ 0...1000 ~= $0 }) else {
            throw Problem.badRequest("bad_policy", "replicas and quorums must be integers from 1 to 9")
        }
        let majority = body.replicas / 2 + 1
        do throws(PolicyError) {
            return try ReplicationPolicy(
                replicas: body.replicas, write: body.writeQuorum ?? majority, read: body.readQuorum ?? majority)
        } catch {
            throw Problem.badRequest("bad_policy", error.description)
        }
    }
}
