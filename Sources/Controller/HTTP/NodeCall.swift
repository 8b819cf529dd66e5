internal import AsyncHTTPClient
internal import HTTPTypes
internal import KVController
internal import KVHTTP
internal import KVSecurity
internal import NIOCore
internal import NIOHTTP1

/// A client's request, prepared for forwarding to a node or to the active controller. It can be sent to one node, or to
/// several in turn.
struct NodeCall: Sendable {
    /// The time that is added to the client's timeout to get the call's deadline.
    private static let deadlineMargin = Duration.seconds(2)
    /// The further time for a waiting read, whose node retries a failed read before it responds.
    private static let waitMargin: Duration = .seconds(6)

    private(set) var method: HTTPRequest.Method
    /// Whether the request changes nothing, so that it can be sent to any number of nodes.
    private(set) var isRead: Bool
    /// Whether a batch or transaction has gets, which can make its response large.
    let hasGets: Bool
    /// Whether the results of a batch must be forwarded as they arrive.
    let streamsResults: Bool
    private var uri: String
    private var headerFields: [(name: String, value: String)]
    let body: ByteBuffer
    let deadline: NIODeadline
    /// The client that made the request. A streamed response counts toward this client's limit on streams.
    let client: EventStreams.Client
    /// Whether the response is an unbounded stream, such as a watch.
    let isStream: Bool
    /// A check that returns whether the controller's location has changed since the request was made, as it does when
    /// another node takes over. It is `nil` unless the request is for the controller.
    private(set) var hasControllerMoved: (@Sendable () async -> Bool)?
    /// How long a healthy node may take to process the call, in addition to the usual latency.
    let processingTime: Duration
    /// When the time of a waiting read is over; `nil` for other calls.
    let waitsUntil: NIODeadline?

    var isForController: Bool { hasControllerMoved != nil }

    init(_ request: RequestContext, _ target: ForwardedTarget, _ body: ByteBuffer, _ policy: ForwardingPolicy) {
        isStream = policy.isStream
        processingTime = policy.isScan ? target.timeout / 5 : .zero
        method = request.method
        let operations = policy.hasOperationList ? NodeCall.operationKinds(in: body) : nil
        isRead = method == .get || method == .head || operations?.hasOthers == false
        hasGets = operations?.hasGets == true
        streamsResults = operations != nil && target.requestsStream
        uri = target.uri
        self.body = body
        client = request.streamClient
        // The token is forwarded for the node to check, because only the node knows which keys are requested.
        let forwardedHeaders: [HTTPField.Name] = [
            .authorization, .contentType, .accept, .ifMatch, .ifNoneMatch, .lastEventID, .kvInternal,
        ]
        headerFields =
            forwardedHeaders.compactMap { name in request.headers[name].map { (name: name.rawName, value: $0) } }
            + [(name: HTTPField.Name.requestID.rawName, value: request.id)]
        headerFields.append((name: AuditedRequest.clientHeader, value: request.audit?.client ?? request.grant.address))
        waitsUntil = target.wait.map { .now() + TimeAmount($0) }
        let start: NIODeadline = waitsUntil.map { $0 + TimeAmount(Self.waitMargin) } ?? .now()
        deadline = start + TimeAmount(policy.totalTimeout ?? target.timeout + NodeCall.deadlineMargin)
    }

    /// This call as a GET of another target.
    func reading(_ uri: String) -> NodeCall {
        var call: NodeCall = self
        (call.method, call.uri) = (.get, uri)
        return call
    }

    /// Returns the HTTP request that sends this call to `node`. `scheme` is `http` or `https`.
    func request(to node: NodeEndpoint, _ scheme: String) -> HTTPClientRequest {
        var request = HTTPClientRequest(url: "\(scheme)://\(node.address)\(uri)")
        if let waitsUntil {
            // A node that takes over from a failed one waits only for the remaining time.
            let milliseconds: Int64 = max(0, ((waitsUntil - .now()).nanoseconds + 999_999) / 1_000_000)
            request.url += "\(uri.utf8.contains(UInt8(ascii: "?")) ? "&" : "?")wait=\(milliseconds)ms"
        }
        request.method = HTTPMethod(rawValue: method.rawValue)
        for (name, value) in headerFields { request.headers.add(name: name, value: value) }
        if body.readableBytes > 0 { request.body = .bytes(body) }
        return request
    }

    /// Returns whether the body of a batch or transaction has gets, and whether it has other operations. Returns `nil`
    /// if the body cannot be parsed, in which case the node rejects it. The body is only scanned, because a parsed
    /// document would take many times its size in memory.
    private static func operationKinds(in body: ByteBuffer) -> (hasGets: Bool, hasOthers: Bool)? {
        var (hasGets, hasOthers) = (false, false)
        func scanOperation(_ json: inout JSONScanner) throws(JSONError) {
            var isGet = false
            try json.object { (name, json) throws(JSONError) in
                if name == "op" {
                    isGet = try json.string().elementsEqual("get".utf8)
                } else {
                    _ = try json.skipValue()
                }
            }
            if isGet { hasGets = true } else { hasOthers = true }
        }
        do {
            try body.withJSON { (json: inout JSONScanner) throws(JSONError) in
                try json.object { (name, json) throws(JSONError) in
                    // A batch has `operations`, a transaction `then` and `else`.
                    guard ["operations", "then", "else"].contains(name) else { return _ = try json.skipValue() }
                    if !json.acceptNull() { try json.array(scanOperation) }
                }
            }
            return (hasGets, hasOthers)
        } catch {
            return nil
        }
    }
}

extension NodeCall {
    init(
        _ request: RequestContext, _ body: ByteBuffer, forControllerWith mark: ForwardingMark?,
        hasControllerMoved: @escaping @Sendable () async -> Bool
    ) throws {
        let isRecovery = request.path == "/recover"
        let streamsEvents =
            request.path == "/events" && AcceptList(request.headers[.accept]).explicitlyAccepts("text/event-stream")
        let policy: ForwardingPolicy =
            isRecovery ? .recovery : streamsEvents || request.path == "/stream" ? .stream : .standard
        self.init(request, try ForwardedTarget(request, selectsNode: false), body, policy)
        self.hasControllerMoved = hasControllerMoved
        if let mark {
            headerFields.append(mark.headerField)
            // Forward the ID of the cluster that the client expects, because the controller's address may lead to
            // another cluster. A controller that is recovering has no cluster ID to compare it with yet.
            for field in request.headers where field.name.canonicalName == "kv-cluster-id" && !isRecovery {
                headerFields.append((name: field.name.rawName, value: field.value))
            }
        } else if isRecovery {
            // Treat a request for a recovery plan as a write, so that it is sent only once. A slow read is sent to
            // several nodes, and concurrent plans would block each other.
            isRead = false
        }
    }
}
