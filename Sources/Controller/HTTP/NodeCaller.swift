internal import AsyncHTTPClient
internal import FoundationEssentials
internal import HTTPTypes
internal import HummingbirdCore
internal import KVClient
internal import KVController
internal import KVDocuments
internal import KVHTTP
internal import KVSecurity
internal import NIOCore
internal import NIOHTTP1
internal import NIOSSL

/// Forwards a client's request to one node or to the active controller, and converts the response for the client.
struct NodeCaller: Sendable {
    /// Response bodies up to this length are buffered; longer ones are streamed.
    private static let maximumBufferedLength = 64 << 10
    /// The timeout for delivering a write request, such as a drain, to the controller. It is shorter than the default
    /// deadline of a call, so that the request cannot arrive after the call has timed out and the client has been
    /// advised to check the cluster's status.
    private static let controllerWriteDeliveryTimeout: TimeAmount = .seconds(5)

    struct NodeResponse: Sendable {
        var response: Response
        /// Whether the node rejected the call for a reason that may not apply to other nodes.
        var isNodeLocalFailure = false
        /// Whether the node is starting or stopping and did not apply the write.
        var isNotReadyRejection = false
    }

    /// The client for reads other than streams. Streams use `streamClient`, because they are long-lived and must not
    /// occupy the connections of other requests.
    private let readClient: HTTPClient
    private let streamClient: HTTPClient
    /// The clients for writes to nodes: one client for each event loop, as `HTTPClient.sendOnce` requires.
    private let writeClients: [HTTPClient]
    /// The client for write requests that are forwarded to the active controller.
    private let controllerWriteClient: HTTPClient
    /// The scheme of requests to nodes: `http` or `https`.
    private let scheme: String
    let streams: EventStreams
    private let certificates: ClusterCertificates?

    init(_ group: any EventLoopGroup, _ security: ServerSecurity, streams: EventStreams) {
        certificates = security.certificates
        // The connection pool is large enough that requests need not queue here, because the nodes enforce their own
        // connection limits.
        let settings = ConnectionSettings(connectTimeout: .seconds(1), connectionsPerHost: 4_096)
        readClient = settings.makeClient(on: group, tls: certificates?.client)
        streamClient = settings.makeClient(on: group, tls: certificates?.client)
        writeClients = group.makeIterator().map { settings.makeClient(on: $0, tls: security.certificates?.client) }
        controllerWriteClient = ConnectionSettings(
            connectTimeout: .seconds(1), deliveryTimeout: Self.controllerWriteDeliveryTimeout, connectionsPerHost: 4_096
        ).makeClient(on: group.next(), tls: certificates?.client)
        scheme = security.scheme
        self.streams = streams
    }

    func shutdown() async throws {
        for client in [readClient, streamClient, controllerWriteClient] + writeClients { try await client.shutdown() }
    }

    func send(_ call: NodeCall, to node: NodeEndpoint) async throws -> NodeResponse {
        let client = call.isStream || call.waitsUntil != nil ? streamClient : readClient
        var request = call.request(to: node, scheme)
        request.tlsConfiguration = certificates?.renewedClient
        let upstream =
            call.isRead
            ? try await client.execute(request, deadline: call.deadline) : try await write(request, call)
        var headers = HTTPFields()
        headers.reserveCapacity(16)
        for name in NodeCaller.forwardedHeaders {
            if let value = upstream.headers.first(name: name.rawName) {
                headers.append(HTTPField(name: name, value: value))
            }
        }
        if upstream.headers["cache-control"].contains(HTTPField.noStore.value) { headers.append(.noStore) }
        let status = HTTPResponse.Status(code: Int(upstream.status.code), reasonPhrase: upstream.status.reasonPhrase)
        let length = upstream.headers.first(name: "content-length").flatMap { Int($0) }
        if call.method == .head {
            if let length { headers.append(HTTPField(name: .contentLength, value: String(length))) }
            return NodeResponse(response: Response(status: status, headers: headers))
        }
        if let length, length <= NodeCaller.maximumBufferedLength {
            let body = try await upstream.body.collect(upTo: NodeCaller.maximumBufferedLength)
            return NodeResponse(
                response: Response(status: status, headers: headers, body: ResponseBody(byteBuffer: body)),
                isNodeLocalFailure: status == .serviceUnavailable && NodeCaller.isNodeLocalFailure(body),
                isNotReadyRejection: status == .serviceUnavailable && NodeCaller.isNotReadyRejection(body))
        }
        if call.isStream, status == .ok { return NodeResponse(response: try relayStream(upstream, headers, for: call)) }
        return NodeResponse(
            response: Response(
                status: status, headers: headers,
                body: ResponseBody(contentLength: length) { writer in
                    for try await part in upstream.body { try await writer.write(part) }
                    try await writer.finish(nil)
                }))
    }

    /// Sends a read, and returns the body of its response; `nil` unless the status is 200.
    func fetch(_ call: NodeCall, from node: NodeEndpoint, upTo maximumBytes: Int) async throws -> ByteBuffer? {
        var request: HTTPClientRequest = call.request(to: node, scheme)
        request.tlsConfiguration = certificates?.renewedClient
        let response: HTTPClientResponse = try await readClient.execute(request, deadline: call.deadline)
        let body: ByteBuffer = try await response.body.collect(upTo: maximumBytes)
        return response.status == .ok ? body : nil
    }

    /// Sends a write. If that fails, the error shows whether the write may have reached the node. The response is
    /// buffered, with two exceptions: a batch or transaction with get operations, whose response can be large, and a
    /// batch whose results must be forwarded as they arrive.
    private func write(_ request: HTTPClientRequest, _ call: NodeCall) async throws -> HTTPClientResponse {
        let client: HTTPClient = call.isForController ? controllerWriteClient : currentLoopWriteClient
        if call.hasGets || call.streamsResults {
            return try await client.stream(request, body: call.body, until: call.deadline)
        }
        let upstream = try await client.sendOnce(
            HTTPClient.Request(
                url: request.url, method: request.method, headers: request.headers,
                body: request.body == nil ? nil : .byteBuffer(call.body), tlsConfiguration: request.tlsConfiguration),
            until: call.deadline)
        return HTTPClientResponse(
            status: .init(statusCode: upstream.status), headers: upstream.headers,
            body: .bytes(ByteBuffer(bytes: upstream.body)))
    }

    private var currentLoopWriteClient: HTTPClient {
        let loop: any EventLoop = readClient.eventLoopGroup.any()
        return writeClients.first { $0.eventLoopGroup === loop } ?? controllerWriteClient
    }

    private static func isNotReadyRejection(_ body: ByteBuffer) -> Bool {
        let problem = ProblemDocument(Array(body.readableBytesView))
        return problem?.code == "not_ready" && problem?.outcome == "not_applied"
    }

    private static func isNodeLocalFailure(_ body: ByteBuffer) -> Bool {
        let nodeLocalCodes = ["overloaded", "too_many_streams", "not_ready", "no_map", "storage_failed"]
        return ProblemDocument(Array(body.readableBytesView))?.code.map(nodeLocalCodes.contains) ?? false
    }

    /// Returns a response that relays an unbounded stream, such as a watch, to the client. The stream can be idle for
    /// up to a minute.
    private func relayStream(_ upstream: HTTPClientResponse, _ headers: HTTPFields, for call: NodeCall) throws
        -> Response
    {
        var response = try streams.stream(for: call.client) { [streams] writer in
            try await StreamRelay.copy(upstream.body, to: &writer) {
                await call.hasControllerMoved?() == true || streams.shouldEnd
            }
        }
        for field in headers { response.headers[field.name] = field.value }
        return response
    }

    private static let forwardedHeaders: [HTTPField.Name] = [
        .contentType, .contentDisposition, .eTag, .allow, .retryAfter, .wwwAuthenticate, .kvServedBy, .kvLeader,
        .kvExpiresAt, .kvBusy, .vary, .date,
    ]
}

/// How a request to a node failed.
enum CallFailure {
    /// No part of the request can have reached the node.
    case notSent
    /// The connection failed, and the node may have received the request.
    case connectionFailed
    /// The request timed out or was cancelled, and the node may have received it.
    case timedOut

    init(_ error: any Error) {
        let failure = error as? TransportFailure ?? TransportFailure(error)
        self = failure.isUnsent ? .notSent : failure.isTimedOut || failure.isCancelled ? .timedOut : .connectionFailed
    }
}
