internal import HTTPTypes
internal import HummingbirdCore
internal import KVController
internal import KVDocuments
internal import KVHTTP
internal import KVProtocols
internal import KVSecurity

/// The endpoints `/bootstrap`, `/join` and `/tokens`.
struct EnrollmentEndpoints {
    private static let distributionTimeout: Duration = .seconds(3)
    private static let secondsPerDay = 86_400
    /// Names that no node may have. A node's certificate is `NAME.crt`, and `ca.crt` and `controller.crt` have other
    /// purposes.
    private static let reservedNames = ["ca", "controller"]

    let service: any ControllerService

    func bootstrap(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.post)
        let query = try QueryParameters(request.query, allowed: ["from"])
        if let id = await service.clusterID() {
            request.audit?.isRepetition = true
            return try JSON.response(BootstrapDocument(clusterID: id))
        }
        if let name = try query.text("from") {
            guard AccessToken.isValidName(name) else {
                throw Problem.badRequest("bad_parameter", "from must be a node's name")
            }
            let isNew: Bool = try service.allowRejoin(through: name)
            request.audit?.isRepetition = !isNew
            let waiting: String = "Waiting for a heartbeat from \(name), which must be running the controller."
            return try JSON.response(BootstrapDocument(waiting: waiting), status: .accepted)
        }
        let progress: BootstrapProgress = try await service.bootstrap()
        request.audit?.isRepetition = progress.wasAlreadyAllowed
        return try JSON.response(BootstrapDocument(waiting: progress.obstacle), status: .accepted)
    }

    /// GET checks a name, and optionally an invitation. POST creates an invitation.
    func join(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head, .post)
        let isInviting = request.method == .post
        let query = try QueryParameters(
            request.query,
            allowed: ["name", "replace"] + (isInviting ? ["ttl", "configured"] : ["cluster_id", "invitation"]))
        let name = try name(in: query)
        guard name.first != "-", name.last != "-", !Self.reservedNames.contains(name) else {
            throw Problem.badRequest(
                "bad_parameter", "a node name cannot start or end with -, and cannot be ca or controller")
        }
        let kind: InvitationKind =
            try query.boolean("configured") == true ? .configured : query.boolean("replace") == true ? .replacing : .new
        guard isInviting else {
            return try JSON.response(await service.checkJoin(name, ticket: ticket(in: query), kind: kind))
        }
        let seconds = try query.integer("ttl", in: 1...30 * Self.secondsPerDay) ?? Self.secondsPerDay
        return try JSON.response(await service.invite(name, seconds: seconds, kind: kind))
    }

    func tokens(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head, .post, .delete)
        let parameters: [HTTPRequest.Method: [String]] = [
            .post: ["name", "rights", "prefix"], .delete: ["name", "id"],
        ]
        let query = try QueryParameters(request.query, allowed: parameters[request.method] ?? [])
        try requireSecurity(request)
        switch request.method {
        case .post: return try await addToken(query, for: request)
        case .delete: return try await revokeToken(query, for: request)
        default: return try JSON.response(await service.tokens())
        }
    }

    func backUpTokens(_ request: RequestContext) async throws -> Response {
        try requireSecurity(request)
        return try JSON.response(await service.tokenLedger())
    }

    func restoreTokens(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.post)
        _ = try QueryParameters(request.query, allowed: [])
        try requireSecurity(request)
        let body = try await request.body.collect(upTo: 2 * TokenLedger.maximumEncodedBytes)
        let backup: TokenLedger
        do { backup = try JSON.decode(TokenLedger.self, from: body) } catch {
            throw Problem.badRequest("bad_parameter", "the body must be a response of GET /tokens/backup")
        }
        if let problem = backup.backupProblem { throw Problem.badRequest("bad_parameter", problem) }
        request.audit?.target = "tokens=\(backup.tokens.count) revocations=\(backup.revoked.count)"
        return try await respond(service.restoreTokens(backup), to: request)
    }

    /// Builds the response to a token change. A client that has revoked its own token cannot query whether the change
    /// has reached the nodes, so in that case the response is delayed until the nodes have the change. The wait is
    /// limited, because the response must arrive within the client's timeout even if a node is down.
    /// - Parameter name: the name of a token that the change has revoked, although another token may still have that
    ///   name.
    private func respond(_ change: TokensDocument, revokedName name: String? = nil, to request: RequestContext)
        async throws -> Response
    {
        var document: TokensDocument = change
        let sender: String = request.grant.name
        let isSenderRevoked: Bool = sender == name || !change.tokens.contains { $0.name == sender }
        let deadline: ContinuousClock.Instant = .now + Self.distributionTimeout
        while isSenderRevoked, !document.lagging.isEmpty, .now < deadline {
            try await Task.sleep(for: .milliseconds(50))
            // The change is saved, and the response may carry a new secret, so a controller failover during the wait
            // must not turn the response into an error.
            guard let current = try? await service.tokens() else { break }
            document.lagging = current.lagging
        }
        return try JSON.response(document)
    }

    /// Throws if the cluster does not use tokens. A request has the grant `.everything` only in such a cluster.
    private func requireSecurity(_ request: RequestContext) throws(Problem) {
        guard request.grant == .everything else { return }
        throw Problem(
            .conflict, "conflict", "this cluster does not use tokens; set cluster.security_folder to enable them")
    }

    /// Synchronizes the tokens of a separate controller that has handed over to an embedded one. The separate
    /// controller still authenticates clients, but sends no heartbeats.
    func exchangeTokens(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.post)
        guard request.grant != .everything, request.grant.isProcess("controller") else {
            throw Problem(.forbidden, "forbidden", "this request requires the controller's certificate")
        }
        let body = try await request.body.collect(upTo: 4 * TokenLedger.maximumEncodedBytes)
        let report: TokenReport
        do { report = try JSON.decode(TokenReport.self, from: body) } catch {
            throw Problem.badRequest("malformed_heartbeat", "the body is not a token report")
        }
        return try JSON.response(["tokens": await service.exchangeTokens(report)])
    }

    private func revokeToken(_ query: QueryParameters, for request: RequestContext) async throws -> Response {
        let name: String = try name(in: query)
        guard let id = try query.text("id") else {
            return try await respond(service.replaceToken(name, with: nil), to: request)
        }
        guard try await service.tokens().tokens.contains(where: { $0.name == name && $0.id == id }) else {
            throw ControllerError(.conflict, "No token named \(name) has this ID. Run kv security list to see the IDs")
        }
        return try await respond(service.restoreTokens(TokenLedger(revoked: [id])), revokedName: name, to: request)
    }

    private func addToken(_ query: QueryParameters, for request: RequestContext) async throws -> Response {
        let (name, prefix) = (try name(in: query), try query.text("prefix"))
        guard let rights = Grant.Rights(rawValue: try query.text("rights") ?? "read") else {
            throw Problem.badRequest("bad_parameter", "rights must be metrics, read, write or admin")
        }
        if let prefix, rights == .admin || rights == .metrics || !(1...Key.maximumLength ~= prefix.utf8.count) {
            throw Problem.badRequest(
                "bad_parameter",
                "prefix must have 1 to \(Key.maximumLength) bytes, and cannot restrict an admin token or a metrics token"
            )
        }
        let secret = AccessToken(name: name)
        let entry = TokenFile.Entry(secret, name: name, rights: rights, prefix: prefix)
        var document = try await service.replaceToken(name, with: entry.token)
        document.token = secret.text
        return try await respond(document, revokedName: name, to: request)
    }

    private func name(in query: QueryParameters) throws -> String {
        guard let name = try query.text("name"), AccessToken.isValidName(name) else {
            throw Problem.badRequest("bad_parameter", "name must have \(AccessToken.nameRequirements)")
        }
        return name
    }

    private func ticket(in query: QueryParameters) throws -> JoinTicket? {
        let texts = [try query.text("cluster_id"), try query.text("invitation")].compactMap { $0 }
        guard !texts.isEmpty else { return nil }
        let numbers = texts.compactMap { UInt64($0) }
        guard numbers.count == 2 else {
            throw Problem.badRequest("bad_parameter", "cluster_id and invitation must both be decimal numbers")
        }
        return JoinTicket(cluster: numbers[0], invitation: numbers[1])
    }
}
