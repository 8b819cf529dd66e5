internal import FoundationEssentials

/// The calls with which the CLI and the transfer tools reach the whole HTTP API.
extension StoreClient {
    /// Creates a client that connects only to `seeds`, and tries each of them once for a call.
    /// - Parameter timeout: applies to each server.
    package init(seeds: [ServerAddress], _ transport: Transport, timeout: Duration, _ policy: SeedPolicy) {
        self.init(HTTPConnection(transport, SeedRouter(seeds, policy), timeout: timeout, usesOnlySeeds: true))
    }

    /// Sends a request, which is a write unless its method is GET. Only attempts that had no effect are repeated.
    /// - Throws: `StoreError` also for a response with a status of 300 or more.
    package func send(
        _ method: Transport.Method, _ path: String, query: [(String, String?)] = [],
        headers: [(String, String)] = [], body: [UInt8]? = nil
    ) async throws(StoreError) -> ServerResponse {
        try await send(APIRequest(method, path, query, headers: headers, body: body))
    }

    package func send(_ request: APIRequest) async throws(StoreError) -> ServerResponse {
        try await connection.send(request)
    }

    package func document<Document: Decodable>(
        _ path: String, _ query: [(String, String?)] = [], as type: Document.Type
    ) async throws(StoreError) -> Document {
        try decode(type, from: try await send(.get, path, query: query))
    }

    package func decode<Document: Decodable>(
        _ type: Document.Type, from response: ServerResponse
    ) throws(StoreError) -> Document {
        do { return try JSONDecoder().decode(type, from: Data(response.body)) } catch {
            throw response.parseError
        }
    }

    /// The name and ID of the cluster. This needs neither a controller nor a node that is ready.
    package func identity() async throws(StoreError) -> ServerHealth {
        var request = APIRequest(.get, "/health", headers: [(ServerHealth.probeHeader, "true")])
        request.acceptsAnyStatus = true
        if let health = ServerHealth(try await send(request).body) { return health }
        // The ordinary request throws the server's error.
        return try await document("/health", as: ServerHealth.self)
    }

    // MARK: Other clients of the same cluster
    // Each is this client if it does not use HTTP.

    /// The node that handles the calls, if one was chosen. Callers of `send` add it to the routes that accept it.
    package var node: String? { http?.seeds.policy.destination.node }

    /// A client that sends each call to its key's leader and retries it until the timeout, as bulk operations need.
    package func discoveringNodes() async throws(StoreError) -> StoreClient {
        guard let http, http.usesOnlySeeds else { return self }
        let addresses: [ServerAddress] = try await http.seeds.trustedAddresses(http)
        return replacing(HTTPConnection(http.transport, SeedRouter(addresses, SeedPolicy()), timeout: timeout))
    }

    /// A client whose requests go to the controller. It finds the controller through a node if it has to.
    package func controller() -> StoreClient {
        guard let http, http.seeds.policy.destination != .controller else { return self }
        var policy: SeedPolicy = http.seeds.policy
        policy.destination = .controller
        let seeds = SeedRouter(http.seeds.addresses, policy)
        return replacing(HTTPConnection(http.transport, seeds, timeout: timeout, usesOnlySeeds: true))
    }

    /// A client that may write the internal records of Redis databases.
    package func writingInternalRecords() -> StoreClient {
        guard let http else { return self }
        return replacing(http.with(http.transport.writingInternalRecords(), timeout: timeout))
    }

    // MARK: Selected servers

    /// The server that receives the next request of a client that uses only its seeds.
    package func selectedServer() async throws(StoreError) -> (server: SeedServer, transport: Transport) {
        guard let http else { throw .notHTTP }
        return (try await http.seeds.select(http, excluding: []), http.transport)
    }

    /// Makes the next request probe the seeds again, for a caller that waits while the cluster changes.
    package func reselect() { http?.seeds.clearSelection() }

    /// Opens a stream of server-sent events at one of the seeds. It resumes after the event `id`.
    package func events(_ target: String, after id: String?, heartbeatSeconds: Int? = nil) async throws(StoreError)
        -> EventStream
    {
        guard let http else { throw .notHTTP }
        return try await http.events(target, after: id, heartbeatSeconds: heartbeatSeconds)
    }

    private var http: HTTPConnection? { connection as? HTTPConnection }
}

extension ServerResponse {
    package var parseError: StoreError {
        StoreError(
            .notThisStore,
            "cannot parse the response from \(sender); check that it is a kv server of a compatible version")
    }
}

extension StoreError {
    static let notHTTP = StoreError(.invalid, "this call needs a client that connects over HTTP")
}
