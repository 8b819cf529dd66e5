internal import HTTPTypes
internal import HummingbirdCore
internal import KVController
internal import KVDocuments
internal import KVHTTP
internal import KVProtocols
internal import KVSecurity

/// The HTTP routes for operators' requests about a node (`/nodes/{name}`), and for heartbeats. This type is unrelated
/// to `NodeEndpoint`, which is a node's address.
struct NodeEndpoints {
    /// The maximum size of a heartbeat, in bytes. The largest heartbeat comes from a node with 16,384 partitions, and
    /// contains the list of its replicas (`Holdings`) and its cluster map.
    private static let maximumHeartbeatLength = 16 << 20

    let service: any ControllerService

    func respond(_ request: RequestContext) async throws -> Response {
        let parts = request.path.dropFirst("/nodes/".count).split(separator: "/", omittingEmptySubsequences: false)
        let isRemoval: Bool = parts.count == 1 && request.method == .delete
        let isDrain: Bool = parts.count == 2 && parts.last == "drain"
        let query = try QueryParameters(request.query, allowed: isRemoval ? ["after_stop"] : isDrain ? ["plan"] : [])
        guard let first = parts.first, let bytes = percentDecoded(first.utf8), !bytes.isEmpty,
            let name = String(validating: bytes, as: UTF8.self)
        else { throw Problem.notFound(path: request.path) }
        switch (parts.count, parts.last) {
        case (1, _):
            if isRemoval {
                try await service.remove(name, afterStop: query.boolean("after_stop") ?? false)
                return try acceptedResponse("remove", name)
            }
            try request.requireMethod(.get, .head, .delete)
            return try JSON.response(await service.readWithoutBlocking { try await $0.node(name) })
        case (2, "dispensable"):
            try request.requireMethod(.get, .head)
            return try JSON.response(DispensableDocument(obstacle: await service.obstacle(toWiping: name)))
        case (2, "drain"):
            try request.requireMethod(.post)
            if try query.boolean("plan") ?? false { return try JSON.response(await service.drainPlan(name)) }
            try await service.drain(name)
            return try acceptedResponse("drain", name)
        case (2, "undrain"):
            try request.requireMethod(.post)
            try await service.undrain(name)
            return try acceptedResponse("undrain", name)
        case (2, "compact"):
            try request.requireMethod(.post)
            let isNew = try await service.compact(name)
            request.audit?.isRepetition = !isNew
            return try acceptedResponse("compact", name)
        case (2, "hand-over"):
            try request.requireMethod(.post)
            let isNew: Bool = try await service.transferLeadership(from: name)
            request.audit?.isRepetition = !isNew
            return try acceptedResponse("hand-over", name)
        default:
            throw Problem.notFound(path: request.path)
        }
    }

    /// Returns a 202 response. At this point the controller has only stored the request; the replica moves follow
    /// later.
    private func acceptedResponse(_ operation: String, _ name: String) throws -> Response {
        try JSON.response(AcceptedDocument(node: name, accepted: operation), status: .accepted)
    }

    func respondToHeartbeat(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.post)
        _ = try QueryParameters(request.query, allowed: [])
        let body = try await request.body.collect(upTo: Self.maximumHeartbeatLength)
        var heartbeat: Heartbeat
        do {
            heartbeat = try JSON.decode(Heartbeat.self, from: body).validated()
        } catch let error as RangeError {
            throw Problem.badRequest("malformed_heartbeat", error.description)
        } catch {
            throw Problem.badRequest("malformed_heartbeat", "the body is not a heartbeat that this version can parse")
        }
        guard request.grant.isProcess(heartbeat.name) else {
            throw Problem(
                .forbidden, "forbidden",
                "the heartbeat is for \"\(heartbeat.name)\", but the certificate belongs to \"\(request.grant.name)\"; use the node's own certificate"
            )
        }
        heartbeat.certificateStart = request.certificateValidFrom
        do {
            if let standby = service.standby, standby.isControllerStalled {
                await standby.recordHeartbeat(heartbeat)
                throw ControllerError.blocked
            }
            return try JSON.response(await service.heartbeat(heartbeat))
        } catch let error as ControllerError where error.code == .notActive {
            // Heartbeats are not forwarded, because the controller must see the sender's certificate.
            switch await service.location() {
            case .at(let address): throw Problem.misdirected(to: address)
            case .retired(let nodes): throw Problem.misdirected(to: nodes.randomElement()?.address)
            case .here, .unknown: throw Problem.misdirected(to: nil)
            }
        }
    }
}
