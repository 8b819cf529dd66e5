import KVClient
import KVSystem
import Synchronization

/// Sends a command's requests to one of the user's endpoints, and fails over to the remaining endpoints.
///
/// Endpoints are probed before use, so that a hung server does not receive a write. A write moves to another endpoint
/// only if it certainly had no effect. The addresses in the cluster map are not used, because they may be unreachable
/// from the user's machine.
final class CommandClient: Sendable {
    private struct Selection: Sendable {
        /// The index in `endpoints`.
        var index: Int
        /// The server that receives the requests: the endpoint at `index`, or the controller whose address that
        /// endpoint reported.
        var server: Endpoint
    }

    private struct State {
        var selection: Selection?
        /// Indices into `endpoints`, with the most recently failed endpoint last.
        var endpointOrder: [Int]
    }

    private let endpoints: [Endpoint]
    private let probe: EndpointProbe
    private let timeout: Duration
    private let state: Mutex<State>

    /// - Parameters:
    ///   - endpoints: at least one, in order of preference.
    ///   - areDefaults: whether the endpoints are the default controller followed by the guessed addresses of its
    ///     nodes.
    init(_ endpoints: [Endpoint], to destination: EndpointProbe.Destination, areDefaults: Bool = false) {
        self.endpoints = endpoints
        timeout = endpoints[0].timeout
        probe = EndpointProbe(
            destination: destination, hasAlternatives: endpoints.count > 1,
            defaultControllerURL: areDefaults ? endpoints[0].url : nil)
        state = Mutex(State(endpointOrder: Array(endpoints.indices)))
    }

    /// The server that receives the next request.
    func currentEndpoint() async throws(CommandFailure) -> Endpoint { try await select(excluding: []).server }

    /// Like `Endpoint.request`, with failover.
    func request(
        _ method: Transport.Method, _ path: String, headers: [(String, String)] = [], body: [UInt8]? = nil
    ) async throws(CommandFailure) -> ServerResponse {
        if method == .get, probe.destination == .anyServer { return try await hedgedRead(path, headers) }
        return try await withFailover(isWrite: method != .get) { server async throws(CommandFailure) in
            try await server.request(method, path, headers: headers, body: body)
        }
    }

    /// Opens a stream of server-sent events, which resumes after the event `id`.
    func events(_ path: String, after id: String?, heartbeatSeconds: Int? = nil) async throws(CommandFailure)
        -> EventStream
    {
        // If an endpoint is already selected, the previous stream broke, so try the other endpoints first.
        if let previous = state.locked({ $0.selection }) { demote(previous.index) }
        return try await withFailover(isWrite: false) { server async throws(CommandFailure) in
            try await server.events(path, after: id, heartbeatSeconds: heartbeatSeconds)
        }
    }

    /// Returns a client for bulk writes, which sends each request to the key's leader. Its fallbacks are the endpoints
    /// other than the selected one. An endpoint whose address is only a guessed default, or whose URL has a path,
    /// becomes a fallback only if it passes the probe.
    func makeStoreClient() async throws(CommandFailure) -> StoreClient {
        let selected = try await select(excluding: [])
        guard endpoints.count > 1 else { return try selected.server.makeStoreClient(fallbacks: []) }
        let fallbacks = await withTaskGroup(of: Result<Endpoint, CommandFailure>.self) { [probe] group in
            for (index, endpoint) in endpoints.enumerated() where index != selected.index {
                guard probe.defaultControllerURL != nil || endpoint.hasPath || probe.destination != .anyServer else {
                    group.addTask { .success(endpoint) }
                    continue
                }
                group.addTask { await probe.resolve(endpoint.replacingTimeout(with: .seconds(1))) }
            }
            var responding: [Endpoint] = []
            for await case .success(let endpoint) in group { responding.append(endpoint) }
            return responding
        }
        return try selected.server.makeStoreClient(fallbacks: fallbacks)
    }

    /// The name and ID of the cluster. This needs neither a controller nor a node that is ready.
    func fetchIdentity() async throws(CommandFailure) -> ServerHealth {
        let server: Endpoint = try await currentEndpoint()
        let response: ServerResponse = try await server.send(
            .get, "/health", headers: [(ServerHealth.probeHeader, "true")])
        do { return try server.decode(ServerHealth.self, from: response) } catch {
            throw server.failure(response, isWrite: false)
        }
    }

    /// Makes the next request probe the endpoints again, for a command that waits while the cluster changes.
    func reselect() { state.locked { $0.selection = nil } }

    func fetchDocument<Document: Decodable>(
        _ path: String, as type: Document.Type
    ) async throws(CommandFailure) -> Document {
        try decode(type, from: try await request(.get, path))
    }

    func decode<Document: Decodable>(
        _ type: Document.Type, from response: ServerResponse
    ) throws(CommandFailure) -> Document {
        try currentServer.decode(type, from: response)
    }

    private var currentServer: Endpoint { state.locked { $0.selection?.server } ?? endpoints[0] }

    /// Returns the current selection. If there is none, probes the endpoints whose indices are not in `failed`, and
    /// selects the first that passes.
    private func select(excluding failed: [Int]) async throws(CommandFailure) -> Selection {
        let currentState = state.locked { $0 }
        if let selection = currentState.selection { return selection }
        // Report an invalid endpoint now. Otherwise, the error would appear only when the endpoints before it in the
        // list are down.
        for endpoint in endpoints { try endpoint.validate() }
        let selection: Selection = try await Race.first(
            of: currentState.endpointOrder.filter { !failed.contains($0) },
            headStart: min(.milliseconds(250), timeout / (8 * endpoints.count)),
            isFallback: { $0.server.lacksController }
        ) { [self] index in
            await probe.resolve(endpoints[index]).map { Selection(index: index, server: $0) }
        }
        state.locked { $0.selection = selection }
        return selection
    }

    /// Clears the selection, and moves the endpoint to the end of the order.
    private func demote(_ index: Int) {
        state.locked { state in state = State(endpointOrder: state.endpointOrder.filter { $0 != index } + [index]) }
    }

    /// Tries the endpoints one at a time. Each attempt gets the whole timeout, because cutting a write short would make
    /// its outcome unknown. To bound the total time, no further attempt starts once the timeout has elapsed since this
    /// call began. A node without a quorum rejects a write sooner than that, so failover from such a node still works.
    private func withFailover<Value>(
        isWrite: Bool, _ attempt: (Endpoint) async throws(CommandFailure) -> Value
    ) async throws(CommandFailure) -> Value {
        let cutoff = ContinuousClock.now + timeout
        var failed: [Int] = []
        var failures: [CommandFailure] = []
        repeat {
            let selection: Selection
            do throws(CommandFailure) { selection = try await select(excluding: failed) } catch {
                throw CommandFailure(combining: failures + [error])
            }
            do throws(CommandFailure) { return try await attempt(selection.server) } catch {
                guard error.isTransient else { throw error }
                demote(selection.index)
                guard !isWrite || error.hadNoEffect else { throw error }
                failed.append(selection.index)
                failures.append(error)
            }
        } while failed.count < endpoints.count && ContinuousClock.now < cutoff
        throw CommandFailure(combining: failures)
    }

    /// Sends a hedged read. A server can hang after its probe, so a slow read is also sent to the next endpoint.
    private func hedgedRead(_ path: String, _ headers: [(String, String)]) async throws(CommandFailure)
        -> ServerResponse
    {
        let first = try await select(excluding: [])
        let deadline = ContinuousClock.now + timeout
        let order = [first.index] + state.locked { $0.endpointOrder }.filter { $0 != first.index }
        let winner: (index: Int, result: Result<ServerResponse, CommandFailure>) = try await Race.first(
            of: order, headStart: timeout / max(4, order.count + 1)
        ) { [self] index in
            let endpoint = endpoints[index]
            if index != first.index,
                case .failure(let failure) = await probe.resolve(endpoint.replacingTimeout(with: deadline - .now))
            {
                return .failure(failure)
            }
            do throws(CommandFailure) {
                let response = try await endpoint.replacingTimeout(with: deadline - .now).request(
                    .get, path, headers: headers)
                return .success((index, .success(response)))
            } catch {
                // A permanent failure, such as an absent key, also wins the race.
                return error.isTransient ? .failure(error) : .success((index, .failure(error)))
            }
        }
        if winner.index != first.index { demote(first.index) }
        state.locked { $0.selection = Selection(index: winner.index, server: endpoints[winner.index]) }
        return try winner.result.get()
    }
}
