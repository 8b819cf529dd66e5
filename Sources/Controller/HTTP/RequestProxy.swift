internal import HTTPTypes
internal import HummingbirdCore
internal import KVController
internal import KVHTTP
internal import KVLimits
internal import KVProtocols
internal import NIOCore
internal import Synchronization

/// Forwards client requests to a live node, so that the web console and simple clients need only one address.
///
/// `?node=` selects the node. Otherwise the nodes are used round-robin, and unreachable ones are skipped. A read that
/// gets no response within a short time is also sent to another node, and the first response is used. A write that may
/// have left this process is never sent twice: its outcome is then unknown.
final class RequestProxy: Sendable {
    /// How long to wait for a node's response to a read before the read is also sent to another node (a hedged
    /// request).
    private static let hedgeDelay = Duration.milliseconds(300)
    /// The maximum number of nodes that handle one read concurrently. If all nodes are slow, more requests would make
    /// them slower.
    private static let maximumInFlight = 3
    /// How often a waiting read checks that its node is up, and that this server is not stopping.
    private static let monitorInterval: Duration = .seconds(1)

    private let service: any ControllerService
    private let caller: NodeCaller
    private let bodyLimits: ValueLimits
    private let slowNodes = SlowNodes()
    /// The round-robin counters. Streams are long-lived, so they have a separate counter that spreads them evenly over
    /// the nodes.
    private let requestCounter = RoundRobinCounter()
    private let streamCounter = RoundRobinCounter()

    init(service: any ControllerService, caller: NodeCaller, bodyLimits: ValueLimits) {
        self.service = service
        self.caller = caller
        self.bodyLimits = bodyLimits
    }

    func respond(_ request: RequestContext, _ policy: ForwardingPolicy) async throws -> Response {
        switch request.method {
        case .get, .head, .put, .delete, .post: break
        default: throw Problem.methodNotAllowed("GET, HEAD, PUT, DELETE, POST")
        }
        let target = try ForwardedTarget(request)
        let nodes = try await candidates(target.node, isStream: policy.isStream || target.wait != nil)
        let permit: StreamLimit.Permit? =
            target.wait == nil ? nil : try caller.streams.acquirePermit(for: request.grant)
        defer { withExtendedLifetime(permit) {} }
        if permit != nil { request.cancelOnDisconnect() }
        let body = try await request.body.collect(upTo: bodyLimit(of: request))
        if let job = ForwardedPrefixJob(request, target, policy) {
            return try await job.run { try await dispatch($0, anyOf: nodes) }
        }
        let call = NodeCall(request, target, body, policy)
        // Check now that there is memory for the response, because a write can no longer be rejected once it is
        // forwarded.
        if !call.isRead, call.hasGets, !request.responseLease.hasSpace() { throw Problem.responseMemoryExhausted }
        let response = try await dispatch(call, nodes)
        request.audit?.isForwarded = true
        if call.isRead { try request.responseLease.requireTotal(response.body.contentLength ?? 0) }
        return response
    }

    /// Sends a GET with the client's token to every node that is up, or to the node that the client has named.
    /// - Returns: each node's name, and its response's body; `nil` if it failed, took 2 s, or exceeded `maximumBytes`.
    func fetchFromAll(
        _ uri: String, for request: RequestContext, upTo maximumBytes: Int
    ) async throws -> [(node: String, body: ByteBuffer?)] {
        let target = try ForwardedTarget(request)
        let nodes: [NodeEndpoint] = try await candidates(target.node, isStream: false)
        let call = NodeCall(request, target, ByteBuffer(), .survey).reading(uri)
        return await withTaskGroup(of: (node: String, body: ByteBuffer?).self) { [caller] group in
            for node in nodes {
                group.addTask { (node.name, try? await caller.fetch(call, from: node, upTo: maximumBytes)) }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
    }

    func dispatch(_ call: NodeCall, anyOf nodes: [NodeEndpoint]) async throws -> Response {
        try await dispatch(call, slowNodes.sorted(nodes))
    }

    private func bodyLimit(of request: RequestContext) -> Int {
        guard request.method == .put, request.path.utf8.starts(with: "/kv/".utf8) else { return bodyLimits.ordinary }
        var query: Substring? = request.query
        let encoded = QueryParameters.removeKey(from: &query)?.utf8 ?? request.path.utf8.dropFirst("/kv/".utf8.count)
        return percentDecoded(encoded).map { bodyLimits.limit(for: $0) } ?? bodyLimits.ordinary
    }

    private func nodeSource() async -> any ControllerService {
        // Key requests must keep working while a controller that runs as a separate process is blocked on its disk. The
        // list of nodes then comes from the standby, which reports the cluster's status in the controller's place.
        // `relayCandidates` is `nil` only for a separate controller.
        let isBlocked: Bool = service.standby?.isControllerStalled == true
        let standbyController: Controller? =
            isBlocked && service.relayCandidates == nil ? await service.standby?.readOnlyController() : nil
        return standbyController ?? service
    }

    /// Returns the nodes to try, in order. If the client has named a node, returns only that node.
    private func candidates(_ name: String?, isStream: Bool) async throws -> [NodeEndpoint] {
        let source: any ControllerService = await nodeSource()
        let nodes = await source.reachableNodes()
        if let name {
            if let node = nodes.first(where: { $0.name == name }) { return [node] }
            // Throws when the name is unknown.
            _ = try await source.node(name)
            throw Problem.serviceUnavailable("node_unreachable", "\(name) is down")
        }
        guard !nodes.isEmpty else {
            throw Problem.serviceUnavailable("no_nodes", "cannot forward the request: no node is up")
        }
        let sequenceNumber = isStream ? streamCounter.next() : requestCounter.next()
        let start = Int(sequenceNumber % UInt(nodes.count))
        return slowNodes.sorted(Array(nodes[start...] + nodes[..<start]))
    }

    // MARK: - Forwarding

    private enum Event: Sendable {
        case responded(NodeEndpoint, NodeCaller.NodeResponse)
        case failed(NodeEndpoint, any Error)
        /// The node has not responded within `hedgeDelay` plus the call's processing time.
        case hedgeDelayElapsed(NodeEndpoint)
    }

    /// The progress of one call across the nodes that it is sent to.
    private struct Progress {
        var remainingNodes: ArraySlice<NodeEndpoint>
        /// The nodes to which the call has been sent, and that have not responded.
        var inFlight: [NodeEndpoint] = []
        /// The latest rejection that may not apply to other nodes. The client receives it if no other node gives a
        /// final response.
        var rejection: Response?
        var hasTimedOut = false
    }

    /// Sends the call to the first of `nodes`. Tries the next node if a node is unreachable or, for a read, slow.
    private func dispatch(_ call: NodeCall, _ nodes: [NodeEndpoint]) async throws -> Response {
        try await withTaskGroup(of: Event.self) { group -> Result<Response, any Error> in
            defer { group.cancelAll() }
            var progress = Progress(remainingNodes: nodes[...])
            var shouldTryNextNode = true
            while true {
                if shouldTryNextNode, let node = progress.remainingNodes.popFirst() {
                    progress.inFlight.append(node)
                    group.addTask { await self.send(call, to: node) }
                    group.addTask {
                        guard call.waitsUntil == nil else { return await self.monitor(node) }
                        // Ignore a cancellation, which means that the call already has its result.
                        do { try await Task.sleep(for: RequestProxy.hedgeDelay + call.processingTime) } catch {}
                        return .hedgeDelayElapsed(node)
                    }
                }
                guard !progress.inFlight.isEmpty, let event = await group.next() else { break }
                do {
                    if let response = try handle(event, call, &progress, shouldTryNextNode: &shouldTryNextNode) {
                        return .success(response)
                    }
                } catch {
                    return .failure(error)
                }
            }
            return progress.rejection.map { .success($0) } ?? .failure(RequestProxy.noResponseProblem(progress))
        }.get()
    }

    /// Returns when a waiting read should no longer rely on `node`. Its silence proves nothing, so the read is hedged
    /// only when the controller considers the node down.
    private func monitor(_ node: NodeEndpoint) async -> Event {
        while !caller.streams.shouldEnd {
            do { try await Task.sleep(for: RequestProxy.monitorInterval) } catch { break }
            guard await nodeSource().reachableNodes().contains(where: { $0.name == node.name }) else {
                return .hedgeDelayElapsed(node)
            }
        }
        return .failed(node, Problem.shuttingDown)
    }

    private func send(_ call: NodeCall, to node: NodeEndpoint) async -> Event {
        do {
            return .responded(node, try await caller.send(call, to: node))
        } catch {
            return .failed(node, error)
        }
    }

    /// Updates `progress` with an event.
    /// - Returns: the response for the client, once there is one.
    /// - Throws: the reason why there will be no response.
    private func handle(
        _ event: Event, _ call: NodeCall, _ progress: inout Progress, shouldTryNextNode: inout Bool
    ) throws -> Response? {
        shouldTryNextNode = false
        switch event {
        case .responded(let node, let response):
            slowNodes.remove(node)
            progress.inFlight.removeAll { $0 == node }
            guard call.isRead ? response.isNodeLocalFailure : response.isNotReadyRejection else {
                return response.response
            }
            progress.rejection = response.response
            shouldTryNextNode = true
        case .hedgeDelayElapsed(let node):
            guard progress.inFlight.contains(node) else { break }
            slowNodes.add(node)
            shouldTryNextNode = call.isRead && progress.inFlight.count < RequestProxy.maximumInFlight
        case .failed(let node, let error):
            progress.inFlight.removeAll { $0 == node }
            // A `Problem` comes from a limit of the controller, not from the node.
            if let problem = error as? Problem { throw problem }
            switch CallFailure(error) {
            case .notSent: shouldTryNextNode = true
            case .connectionFailed where call.isRead: shouldTryNextNode = true
            case .timedOut where call.isRead: progress.hasTimedOut = true
            case .connectionFailed, .timedOut:
                throw Problem(
                    .gatewayTimeout, "outcome_unknown",
                    "the outcome is unknown: \(node.name) did not respond. The write may take effect now, later or never; read the key before retrying",
                    outcome: .unknown)
            }
        }
        return nil
    }

    /// Returns the error for a call to which no node responded. Nothing was written in that case.
    private static func noResponseProblem(_ progress: Progress) -> Problem {
        progress.hasTimedOut
            ? .serviceUnavailable("timeout", "no node responded in time")
            : .serviceUnavailable("node_unreachable", "cannot forward the request: no node could be reached")
    }
}

/// A request counter for round-robin selection of nodes.
private final class RoundRobinCounter: Sendable {
    private let count = Atomic<UInt>(0)

    func next() -> UInt { count.wrappingAdd(1, ordering: .relaxed).oldValue }
}
