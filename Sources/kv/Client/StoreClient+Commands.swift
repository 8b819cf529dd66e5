import KVClient
import KVSystem

/// Creates a command's client, and gives its errors the CLI's messages and exit codes.
extension StoreClient {
    /// - Parameter endpoints: at least one, in order of preference. All have the same timeout and credentials.
    /// - Throws: `CommandFailure` for any invalid endpoint, which would otherwise be noticed only when the endpoints
    ///   before it are down.
    init(
        _ endpoints: [Endpoint], to destination: SeedPolicy.Destination = .anyServer, serverTimeout: Duration? = nil,
        acceptsGuess: (@Sendable (ServerAddress, ServerHealth) async -> Bool)? = nil
    ) throws(CommandFailure) {
        var seeds: [ServerAddress] = []
        for endpoint in endpoints { seeds.append(try endpoint.validatedConnection().0) }
        var policy = SeedPolicy()
        (policy.destination, policy.serverTimeout, policy.acceptsGuess) = (destination, serverTimeout, acceptsGuess)
        policy.explain = { attempt in
            let failure: CommandFailure = await Endpoint.failure(attempt)
            return (failure.message, failure)
        }
        self.init(seeds: seeds, try endpoints[0].validatedConnection().1, timeout: endpoints[0].timeout, policy)
        log = ClientLog { Terminal.printError($0) }
    }

    /// Like `send`, for a command that handles failures.
    func request(
        _ method: Transport.Method, _ target: String, headers: [(String, String)] = [], body: [UInt8]? = nil
    ) async throws(CommandFailure) -> ServerResponse {
        do { return try await send(method, target, headers: headers, body: body) } catch { throw CommandFailure(error) }
    }

    func fetchDocument<Document: Decodable>(_ target: String, as type: Document.Type) async throws(CommandFailure)
        -> Document
    {
        do { return try await document(target, as: type) } catch { throw CommandFailure(error) }
    }

    /// The server that receives the next request.
    func currentEndpoint() async throws(CommandFailure) -> Endpoint {
        do {
            let (server, transport) = try await selectedServer()
            var endpoint = Endpoint(url: server.address.url, timeout: timeout, transport: .success(transport))
            endpoint.clusterID = server.clusterID
            return endpoint
        } catch {
            throw CommandFailure(error)
        }
    }
}
