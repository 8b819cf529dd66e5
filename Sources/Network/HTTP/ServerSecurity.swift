internal import HTTPTypes
public import KVSecurity
internal import NIOCore

/// The TLS and access control settings of an HTTP server.
public struct ServerSecurity: Sendable {
    /// The TLS certificates, or `nil` for plain HTTP.
    public let certificates: ClusterCertificates?
    /// The access control, or `nil` to permit every request.
    public let access: AccessControl?
    package let audit = AuditTrail()

    /// Creates the settings of a server without TLS.
    /// - Parameter access: the access control, or `nil` to permit every request.
    package init(access: AccessControl? = nil) {
        certificates = nil
        self.access = access
    }

    /// Loads the security settings of the cluster process `name`.
    /// - Parameter directory: the directory that `kv security init` created. With `nil`, the result is
    ///   `ServerSecurity.none`.
    /// - Throws: `SecurityError`
    public init(directory: String?, name: String) throws(SecurityError) {
        certificates = try directory.map { directory throws(SecurityError) in
            try ClusterCertificates(directory: directory, name: name)
        }
        access = try directory.map { directory throws(SecurityError) in
            try AccessControl(path: "\(directory)/tokens.json")
        }
    }

    /// No TLS and no access control, for loopback and for networks where every machine is trusted.
    public static let none = ServerSecurity()

    /// The scheme of the server's URLs.
    public var scheme: String { certificates == nil ? "http" : "https" }

    /// Authenticates a request's sender, and checks and returns its permissions.
    /// - Throws: 401 if the sender is not authenticated, 403 if it lacks the required permissions, 429 after many
    ///   invalid tokens.
    func authorize(
        _ request: RequestContext, _ required: RequiredAccess, over channel: any Channel
    ) async throws -> Grant {
        var grant: Grant = .everything
        if let access {
            if required == .unauthenticated { return .nothing }
            grant = try await self.grant(request.headers[.authorization], access, channel)
            try required.check(grant, request.method)
        }
        grant.writesInternalRecords = request.headers[.kvInternal] == "true"
        grant.address = channel.remoteAddress?.ipAddress ?? ""
        if let claimed = request.headers.first(where: { $0.name.canonicalName == AuditedRequest.clientHeader })?.value,
            AuditedRequest.isAddress(claimed),
            try await channel.eventLoop.inEventLoop
                ? mayForward(channel) : channel.eventLoop.submit({ mayForward(channel) }).get()
        {
            grant.address = claimed
        }
        return grant
    }

    /// Whether the other end of the connection may name the client on whose behalf it sends a request. Call only on the
    /// channel's event loop.
    func mayForward(_ channel: any Channel) -> Bool { certificates == nil || !channel.certifiedNames().isEmpty }

    /// Determines the sender's permissions for a request on the fast path. Returns `nil` if the general path must
    /// respond with an error.
    /// - Parameter lastToken: the token of the connection's previous request, which the next one usually repeats.
    func authorize(_ head: RequestHead, _ required: RequiredAccess, lastToken: inout VerifiedToken?) -> Grant? {
        guard let access else { return .everything }
        guard let field = head.authorization else { return nil }
        if lastToken.map({ $0.matches(authorization: field) && $0.isStillValid }) != true {
            lastToken = access.grantIfValid(authorization: field).map {
                VerifiedToken(authorization: field, grant: $0, access: access)
            }
        }
        guard let grant = lastToken?.grant else { return nil }
        do throws(Problem) {
            try required.check(grant, head.method)
            return grant
        } catch {
            return nil
        }
    }

    private func grant(_ field: String?, _ access: AccessControl, _ channel: any Channel) async throws -> Grant {
        do {
            return try access.grant(authorization: field, client: channel.remoteAddress?.ipAddress)
        } catch .missing {
            let names = try await channel.eventLoop.submit { channel.certifiedNames() }.get()
            guard names.isEmpty else { return .process(names) }
            throw ServerSecurity.unauthorized(
                "authentication is required; send a token in the header Authorization: Bearer TOKEN")
        } catch .invalid {
            throw Problem.invalidToken
        } catch .tooManyFailures {
            throw Problem(
                .tooManyRequests, "too_many_attempts",
                "too many recent authentication failures; check the token and retry later", outcome: .notApplied,
                headers: [.retryAfter: "10"])
        }
    }

    /// A response that makes browsers prompt for a user name and password. The password is the token.
    fileprivate static func unauthorized(_ detail: String) -> Problem {
        Problem(
            .unauthorized, "unauthorized", detail, outcome: .notApplied,
            headers: [.wwwAuthenticate: "Basic realm=\"kv\", charset=\"UTF-8\""])
    }
}

extension Problem {
    package static let invalidToken: Problem = ServerSecurity.unauthorized(
        "authentication failed: the token is invalid or has been revoked")
}
