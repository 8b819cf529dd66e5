internal import HTTPTypes
internal import HummingbirdCore
internal import KVClient
internal import KVController
internal import KVHTTP
internal import NIOCore

/// Forwards a request to the active controller, and delays the request during a takeover. A request that changes state
/// is resent only if it certainly had no effect. A read that cannot reach the controller is retried through peers. If
/// that fails too, the local endpoint responds from this node's own view.
struct ControllerForwarder: Sendable {
    typealias Endpoint = @Sendable (RequestContext) async throws -> Response

    private static let maximumBodyLength = 1 << 20
    private static let pollInterval = Duration.milliseconds(50)
    /// The paths that must respond within seconds, even if the controller accepts connections and then hangs.
    private static let statusPaths: Set<String> = ["/health", "/nodes", "/partitions"]
    private static let statusTimeout = Duration.milliseconds(1_500)
    private static let maximumRelays: Int = 3

    private struct ControllerMoved: Error {}

    let service: any ControllerService
    let proxy: RequestProxy

    func forwarding(_ route: Route) -> Route { route.withMiddleware { try await respond($0, $1) } }

    private func respond(_ request: RequestContext, _ localEndpoint: Endpoint) async throws -> Response {
        if let response = try await respondToProbe(request, localEndpoint) { return response }
        let mark: ForwardingMark? = ForwardingMark(request)
        let deadline =
            ContinuousClock.now
            + (service.expectsController ? ControllerAddressBook.takeoverTimeout : Self.statusTimeout)
        while true {
            let location = await service.location()
            if location == .here {
                do {
                    return closingStream(try await localEndpoint(request), onLeaving: location)
                } catch let error as ControllerError where error.code == .notActive {
                    // This process is no longer the controller and changed nothing, so try the next controller.
                }
            }
            if case .relayRequested(let origin) = mark, case .at = location, request.method == .get,
                service.expectsController,
                let response = try await forward(request, to: location, .relayed(origin), until: deadline)
            {
                return response
            }
            guard mark == nil else { throw Problem.misdirected(to: nil) }
            if let response = try await forward(request, to: location, .direct, until: deadline) {
                request.audit?.isForwarded = true
                return response
            }
            guard service.expectsController, ContinuousClock.now < deadline else {
                if let response = try await relayThroughPeers(request, skipping: location) { return response }
                // Respond from this node's own view. A local stream must close as soon as there is a controller address
                // to try, so the stream lasts only while the location is `.unknown`.
                return closingStream(try await localEndpoint(request), onLeaving: .unknown)
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    /// Responds to a client's probe locally; `nil` if the request must be handled as usual. Clients probe an address
    /// before key operations, which must not wait for a controller. A probe returns this node's own map or health, and
    /// the health also shows whether the node is cut off from its peers.
    private func respondToProbe(_ request: RequestContext, _ localEndpoint: Endpoint) async throws -> Response? {
        guard request.headers.contains(where: { $0.name.canonicalName == ServerHealth.probeHeader }) else { return nil }
        switch await service.location() {
        case .here, .retired: return nil
        case .at, .unknown: break
        }
        if request.path == "/health" { return try await proxy.respond(request, .standard) }
        guard request.path == "/map" else { return nil }
        do {
            return try await localEndpoint(request)
        } catch is ControllerError {
            // This node has no map to offer, so the request is forwarded as usual.
            return nil
        }
    }

    /// If the response is a stream, makes it close when the controller's location is no longer `location`. Its client
    /// then reconnects to the new controller.
    private func closingStream(_ response: Response, onLeaving location: ControllerLocation) -> Response {
        guard response.body.contentLength == nil else { return response }
        let body = response.body.map { part in
            guard await service.location() == location else { throw ControllerMoved() }
            return part
        }
        return Response(status: response.status, headers: response.headers, body: body)
    }

    /// Sends the request to the controller at `location`.
    /// - Returns: `nil` if the request had no effect and can be sent again.
    private func forward(
        _ request: RequestContext, to location: ControllerLocation, _ mark: ForwardingMark,
        until deadline: ContinuousClock.Instant
    ) async throws -> Response? {
        do {
            switch location {
            case .here, .unknown: return nil
            case .retired(let nodes):
                return try await proxy.dispatch(makeCall(request, location, nil), anyOf: nodes)
            case .at(let address):
                let response = try await send(
                    makeCall(request, location, mark), to: address,
                    until: Self.isStatusRequest(request) ? deadline : nil)
                // A 503 from a former controller means that it is shutting down and did not apply the request.
                if response?.status == .serviceUnavailable, await service.location() != location { return nil }
                return response?.status == .misdirectedRequest ? nil : response
            }
        } catch var problem as Problem where problem.outcome == .unknown {
            problem.detail = "the outcome is unknown: the controller did not respond. Check `kv status` before retrying"
            throw problem
        }
    }

    private static func isStatusRequest(_ request: RequestContext) -> Bool {
        statusPaths.contains(String(request.path))
    }

    /// Asks a few peers in turn to forward a read to the controller, and returns the first response from a controller.
    /// Skips the peer at `location`.
    private func relayThroughPeers(_ request: RequestContext, skipping location: ControllerLocation) async throws
        -> Response?
    {
        // A request for a recovery plan is not relayed: the plan would treat this node as failed, and concurrent plans
        // block each other.
        guard request.method == .get, request.path != "/recover", let (origin, peers) = service.relayCandidates else {
            return nil
        }
        let call: NodeCall = try await makeCall(request, location, .relayRequested(origin))
        let deadline = ContinuousClock.now + Self.statusTimeout
        let addresses: [String] = peers.map(\.address).filter { location != .at($0) }.shuffled()
        for address in addresses.prefix(Self.maximumRelays) where ContinuousClock.now < deadline {
            let response: Response? = try await send(call, to: address, until: deadline)
            if let response, ![.misdirectedRequest, .serviceUnavailable].contains(response.status) { return response }
        }
        return nil
    }

    private func makeCall(_ request: RequestContext, _ location: ControllerLocation, _ mark: ForwardingMark?)
        async throws
        -> NodeCall
    {
        let body = try await request.body.collect(upTo: Self.maximumBodyLength)
        return try NodeCall(request, body, forControllerWith: mark) { await service.location() != location }
    }

    /// Sends the call to one address. A read is abandoned as soon as another controller is known, because a hung
    /// controller still accepts connections.
    private func send(_ call: NodeCall, to address: String, until deadline: ContinuousClock.Instant?) async throws
        -> Response?
    {
        try await withThrowingTaskGroup(of: Response?.self) { group in
            defer { group.cancelAll() }
            group.addTask {
                do {
                    return try await proxy.dispatch(call, anyOf: [NodeEndpoint(name: address, address: address)])
                } catch let problem as Problem where ["node_unreachable", "timeout"].contains(problem.code) {
                    return nil
                }
            }
            if call.isRead, let hasControllerMoved = call.hasControllerMoved {
                group.addTask {
                    repeat {
                        try await Task.sleep(for: Self.pollInterval)
                    } while await !hasControllerMoved() && deadline.map({ .now < $0 }) != false
                    return nil
                }
            }
            return try await group.next() ?? nil
        }
    }
}

extension Problem {
    /// The 421 response of a process that is not the active controller. Only other processes of the cluster receive it.
    /// - Parameter address: the `host:port` to try next.
    static func misdirected(to address: String?) -> Problem {
        Problem(
            .misdirectedRequest, "not_active", "this process is not the active controller", outcome: .notApplied,
            headers: address.map { [.location: "//\($0)"] } ?? [:])
    }
}
