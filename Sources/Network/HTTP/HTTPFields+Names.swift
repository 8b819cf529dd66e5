package import HTTPTypes
internal import KVProtocols

extension HTTPField.Name {
    /// The node that sent the response.
    package static let kvServedBy = literal("KV-Served-By")
    /// The leader that executed the request.
    package static let kvLeader = literal("KV-Leader")
    /// When a raw value expires, in milliseconds since 1970.
    package static let kvExpiresAt = literal("KV-Expires-At")
    /// Asks a bulk client to send one request at a time, because the node also serves other clients.
    package static let kvBusy = literal("KV-Busy")
    /// The ID of the cluster that a request is intended for.
    static let kvClusterID = literal("KV-Cluster-ID")
    /// Marks a request that may write the internal records of Redis databases.
    package static let kvInternal = literal(RedisRecordName.writeHeader)
    package static let requestID = literal("X-Request-Id")
    package static let lastEventID = literal("Last-Event-ID")
    static let frameOptions = literal("X-Frame-Options")
    static let referrerPolicy = literal("Referrer-Policy")
    package static let host = literal("Host")

    private static func literal(_ name: String) -> HTTPField.Name {
        guard let name = HTTPField.Name(name) else { preconditionFailure("a field name of our own is valid") }
        return name
    }
}

extension HTTPField {
    package static let json = HTTPField(name: .contentType, value: "application/json")
    package static let attachment = HTTPField(name: .contentDisposition, value: "attachment")
    package static let eventStream = HTTPField(name: .contentType, value: "text/event-stream; charset=utf-8")
    package static let prometheus = HTTPField(name: .contentType, value: "text/plain; version=0.0.4; charset=utf-8")
    package static let busy = HTTPField(name: .kvBusy, value: "true")
    package static let connectionClose = HTTPField(name: .connection, value: "close")
    /// For responses that a 304 does not prove to be unchanged in every byte, so that a cache must not reuse them.
    package static let noStore = HTTPField(name: .cacheControl, value: "no-store")

    /// The security headers. They are sent with every response, including errors, because a browser must never
    /// interpret a stored value as a page or a script.
    static let securityHeaders: [HTTPField] = [
        HTTPField(name: .xContentTypeOptions, value: "nosniff"),
        HTTPField(name: .contentSecurityPolicy, value: "default-src 'self'"),
        HTTPField(name: .referrerPolicy, value: "no-referrer"),
        HTTPField(name: .frameOptions, value: "DENY"),
        HTTPField(name: .cacheControl, value: "no-cache"),
    ]
}

extension HTTPField {
    /// The header that disables proxy buffering of a streamed response. By default, nginx delays a response until its
    /// buffer is full.
    package static let noProxyBuffering: [HTTPField] =
        Name("X-Accel-Buffering").map { [HTTPField(name: $0, value: "no")] } ?? []
}
