internal import AsyncHTTPClient
internal import Foundation
internal import HTTPTypes
internal import KVController
internal import KVHTTP
internal import NIOCore
internal import NIOHTTP1

/// A client's request in the form for nodes: it can be sent to one node, or to several in turn.
struct NodeCall: Sendable {
    /// The time that is added to the client's timeout for the operation.
    private static let grace = Duration.seconds(2)

    let method: HTTPRequest.Method
    /// Whether the request changes nothing, so that any number of nodes can be asked.
    private(set) var isRead: Bool
    /// Whether a batch or transaction has gets, which can make its response large.
    let hasGets: Bool
    private let uri: String
    private var fields: [(name: String, value: String)]
    let body: ByteBuffer
    let deadline: NIODeadline
    let client: EventStreams.Client
    let isStream: Bool
    /// For a request to the controller: whether it has moved since the request was made.
    private(set) var isObsolete: (@Sendable () async -> Bool)?
    /// How long a healthy node may take, in addition to the usual latency.
    let workTime: Duration

    init(_ request: RequestContext, _ target: ForwardedTarget, _ body: ByteBuffer, _ policy: ForwardingPolicy) {
        isStream = policy.isStream
        workTime = policy.isScan ? target.timeout / 5 : .zero
        method = request.method
        let operations = policy.listsOperations ? NodeCall.operations(in: body) : nil
        isRead = method == .get || method == .head || operations?.allSatisfy { $0 == "get" } == true
        hasGets = operations?.contains("get") == true
        uri = target.uri
        self.body = body
        client = request.streamClient
        // The node checks the token itself, because it knows which keys are requested.
        let passed: [HTTPField.Name] = [.authorization, .contentType, .accept, .ifMatch, .ifNoneMatch, .lastEventID]
        fields =
            passed.compactMap { name in request.headers[name].map { (name: name.rawName, value: $0) } }
            + [(name: HTTPField.Name.requestID.rawName, value: request.id)]
        deadline = .now() + TimeAmount(policy.totalTime ?? target.timeout + NodeCall.grace)
    }

    func request(to node: NodeEndpoint, _ scheme: String) -> HTTPClientRequest {
        var request = HTTPClientRequest(url: "\(scheme)://\(node.address)\(uri)")
        request.method = HTTPMethod(rawValue: method.rawValue)
        for (name, value) in fields { request.headers.add(name: name, value: value) }
        if body.readableBytes > 0 { request.body = .bytes(body) }
        return request
    }

    /// A batch has `operations`, a transaction `then` and `else`.
    private struct Lists: Decodable {
        struct Operation: Decodable { var op: String }
        var operations: [Operation]?
        var then: [Operation]?
        var otherwise: [Operation]?

        private enum CodingKeys: String, CodingKey {
            case operations, then
            case otherwise = "else"
        }
    }

    /// The names of the operations; `nil` for an unreadable body, which is left for the node to refuse.
    private static func operations(in body: ByteBuffer) -> [String]? {
        do {
            let lists = try JSONDecoder().decode(Lists.self, from: Data(body.readableBytesView))
            return [lists.operations, lists.then, lists.otherwise].flatMap { $0 ?? [] }.map(\.op)
        } catch {
            return nil
        }
    }
}

extension NodeCall {
    init(
        _ request: RequestContext, _ body: ByteBuffer, forControllerAt location: ControllerLocation,
        isObsolete: @escaping @Sendable () async -> Bool
    ) throws {
        let isRecovery = request.path == "/recover"
        let followsEvents = request.path == "/events" && AcceptList(request.headers[.accept]).names("text/event-stream")
        let policy: ForwardingPolicy =
            isRecovery ? .recovery : followsEvents || request.path == "/stream" ? .stream : .single
        self.init(request, try ForwardedTarget(request, selectsNode: false), body, policy)
        self.isObsolete = isObsolete
        if case .at = location {
            fields.append((name: ControllerForwarder.marker, value: "true"))
            // The controller's address may lead to another cluster. A recovering one has no ID to compare yet.
            for field in request.headers where field.name.canonicalName == "kv-cluster-id" && !isRecovery {
                fields.append((name: field.name.rawName, value: field.value))
            }
        } else if isRecovery {
            // Slow reads go to several nodes, but concurrent recovery plans block each other.
            isRead = false
        }
    }
}
