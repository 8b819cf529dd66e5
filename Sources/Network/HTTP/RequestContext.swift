package import HTTPTypes
internal import HummingbirdCore
package import KVLimits
package import KVSecurity
package import NIOCore
internal import NIOPosix

/// One request on the general path, which runs in a task and handles every request that no `FastPath` accepts. Only
/// that task may use the context.
package struct RequestContext {
    package let method: HTTPRequest.Method
    package let headers: HTTPFields
    /// The host name that the client used for this server.
    let host: String?
    /// The path as it was sent, neither decoded nor normalised: `/kv//a%2Fb`.
    package let path: Substring
    /// The part after the first `?`, as it was sent.
    package let query: Substring?
    /// The client's `X-Request-Id`, or a generated one.
    package let id: String
    package let body: BodyReader
    /// `nil` for a request of `InProcessServer`.
    private let channel: (any Channel)?
    private let shutdownState: ShutdownState
    /// Whether long work should stop, because the server is shutting down or the connection is closed.
    var shouldStop: Bool { shutdownState.isShuttingDown || channel?.isActive == false }
    /// The connection's event loop.
    package var loop: any EventLoop { channel?.eventLoop ?? MultiThreadedEventLoopGroup.singleton.any() }
    package var directStreamWriter: DirectStreamWriter? { channel.flatMap { DirectStreamWriter($0) } }
    /// The reservation for the response in the server's memory budget.
    package private(set) var responseLease: MemoryLease
    /// This server's request metrics.
    package let metrics: RequestMetrics
    /// The sender's permissions, set before an endpoint sees the request.
    package private(set) var grant = Grant.nothing
    /// A check that returns whether `grant` is still valid. A token may be revoked while a response is being sent.
    package internal(set) var isStillGranted: @Sendable () -> Bool = { true }
    /// The sender's permissions and their revocation check, for opening an event stream.
    package var streamClient: EventStreams.Client { .init(grant: grant, isStillGranted: isStillGranted) }

    /// When the certificate that authenticates the sender became valid, in seconds since 1970.
    package internal(set) var certificateValidFrom: Int?

    /// The audit state of an administrative or destructive request; `nil` for other requests.
    package internal(set) var audit: AuditedRequest?

    /// Whether the connection closes after the response.
    var closesConnection = false

    init(_ request: Request, id: String, over channel: (any Channel)?, serverState: SharedServerState) {
        self.channel = channel
        shutdownState = serverState.shutdownState
        method = request.head.method
        headers = request.head.headerFields
        host = request.head.authority
        metrics = serverState.metrics
        responseLease = MemoryLease(serverState.responseBudget)
        self.id = id
        let target = RequestContext.originForm(request.head.path ?? "")
        if let questionMark = target.utf8.firstIndex(of: UInt8(ascii: "?")) {
            path = target[..<questionMark]
            query = target[target.utf8.index(after: questionMark)...]
        } else {
            path = target
            query = nil
        }
        body = BodyReader(request, limits: serverState.limits)
    }

    /// Records the sender's permissions, and creates the memory leases for the body and the response. A read-only
    /// token's leases count against its share of the budgets.
    mutating func admit(_ grant: Grant, to route: Route, _ serverState: SharedServerState) {
        self.grant = grant
        if let tokenName = grant.readOnlyTokenName {
            responseLease = MemoryLease(serverState.responseBudget, readOnlyTokenName: tokenName)
        }
        guard body.hasUnreadBytes else { return }
        body.lease = MemoryLease(
            route.access == .clusterProcess ? serverState.clusterProcessBodyBudget : serverState.requestBodyBudget,
            readOnlyTokenName: grant.readOnlyTokenName)
    }

    /// From now until the response, the request's task is cancelled as soon as its client disconnects.
    package func cancelOnDisconnect() {
        guard let channel else { return }
        // A closed connection has no handlers.
        guard channel.isActive else { return withUnsafeCurrentTask { $0?.cancel() } }
        let mark: @Sendable () -> Void = {
            try? channel.pipeline.syncOperations.handler(type: AbandonedStreamHandler.self).beginWaiting(on: channel)
        }
        if channel.eventLoop.inEventLoop { mark() } else { channel.eventLoop.execute(mark) }
    }

    /// The media type of the body in lower case without its parameters; `nil` when the request names none.
    package var mediaType: String? {
        headers[.contentType].flatMap(mediaTypeName)
    }

    /// - Throws: 405, listing `methods`, if this request's method is not among them.
    package func requireMethod(_ methods: HTTPRequest.Method...) throws(Problem) {
        guard !methods.contains(method) else { return }
        throw .methodNotAllowed(methods.map(\.rawValue).joined(separator: ", "))
    }

    /// Checks that the body is a complete value without a content coding. Storing a partial body would replace a value
    /// with a fragment of it, and storing a compressed body would go unnoticed until a client reads the value.
    /// - Throws: 400 for a partial body (RFC 9110, 14.5), 415 for a content coding (RFC 9110, 8.4).
    func requireWholeUnencodedBody() throws(Problem) {
        if headers[.contentRange] != nil {
            throw Problem(
                .badRequest, "partial_body",
                "partial writes are not supported; send the whole value without Content-Range",
                outcome: .notApplied)
        }
        if let coding = headers[.contentEncoding], !coding.isEmpty, coding.lowercased() != "identity" {
            throw Problem(
                .unsupportedMediaType, "encoded_body",
                "Content-Encoding is not supported. Remove the header and send the body uncompressed, or as application/octet-stream to store the compressed "
                    + "bytes", outcome: .notApplied, headers: [.acceptEncoding: "identity"])
        }
    }

    /// The path and query of a request target, which may also be `http://host/path?query`, as sent to a proxy.
    private static func originForm(_ target: String) -> Substring {
        guard !target.hasPrefix("/"), let scheme = target.range(of: "://") else { return target[...] }
        let afterScheme = target[scheme.upperBound...]
        guard let slash = afterScheme.firstIndex(of: "/") else { return "/" }
        return afterScheme[slash...]
    }
}

extension String {
    /// The first occurrence of `text`. Foundation has this method too, but this file does not import it.
    fileprivate func range(of text: StaticString) -> Range<Index>? {
        let pattern = text.description
        var start = startIndex
        while start < endIndex {
            if self[start...].hasPrefix(pattern) {
                return start..<index(start, offsetBy: pattern.count)
            }
            start = index(after: start)
        }
        return nil
    }
}
