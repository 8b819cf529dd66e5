import FoundationEssentials
import KVClient
import KVDocuments
import KVSystem

/// One server's address, with the credentials for it. Commands use an endpoint directly to ask one particular server,
/// once. Requests that any of several servers can handle go through a `StoreClient`.
struct Endpoint: Sendable {
    /// The address as `http://host:port` or `https://host:port`, followed by its path if it has one, without a trailing
    /// slash. If the address is invalid, this is the original text.
    let url: String
    private(set) var timeout: Duration
    /// The expected cluster ID. It is set if the address was discovered instead of given by the user, so that a server
    /// of another cluster rejects the requests.
    var clusterID: String?
    private let address: Result<ServerAddress, CommandFailure>
    /// The transport, or the error from creating it. The first request throws that error.
    private let transport: Result<Transport, CommandFailure>

    init(
        url: String, timeout: Duration,
        transport: Result<Transport, CommandFailure> = ClientSecurity.transportFromEnvironment
    ) {
        address = Result { () throws(CommandFailure) in
            do throws(StoreError) { return try ServerAddress(url) } catch {
                throw CommandFailure(.error, error.message)
            }
        }
        switch address {
        case .success(let address): self.url = address.url
        case .failure: self.url = url
        }
        self.timeout = timeout
        self.transport = transport
    }

    var usesTLS: Bool { url.hasPrefix("https://") }

    /// Returns an endpoint for another server, with the same credentials and timeout.
    func sibling(at url: String) -> Endpoint { Endpoint(url: url, timeout: timeout, transport: transport) }

    func replacingTimeout(with timeout: Duration) -> Endpoint {
        var endpoint = self
        endpoint.timeout = max(.milliseconds(1), timeout)
        return endpoint
    }

    /// Returns the validated address and transport.
    /// - Throws: `CommandFailure` if the address or an environment variable is invalid, or a token would be sent
    ///   without TLS.
    func validatedConnection() throws(CommandFailure) -> (ServerAddress, Transport) {
        let (address, transport) = (try address.get(), try transport.get())
        guard transport.access.canSendTokenSafely(to: address) else {
            throw CommandFailure(
                .error,
                "cannot send KV_TOKEN to \(url) in clear text; use https:// with KV_CA, or unset KV_TOKEN if the "
                    + "cluster does not use TLS")
        }
        return (address, transport)
    }

    /// Sends one request and waits for the complete response, whatever its status. Never sends the request twice.
    /// - Parameter target: the path and query, already escaped.
    /// - Throws: `CommandFailure` if there is no response, with `.outcomeUnknown` for a write that may have arrived.
    func send(
        _ method: Transport.Method, _ target: String, headers: [(String, String)] = [], body: [UInt8]? = nil
    ) async throws(CommandFailure) -> ServerResponse {
        let (address, transport) = try validatedConnection()
        do throws(TransportFailure) {
            return try await transport.send(
                method, target, to: address, headers: headers + Transport.headers(clusterID: clusterID), body: body,
                within: timeout)
        } catch {
            throw await Self.failure(FailedAttempt(address, .noResponse(error), isWrite: method != .get))
        }
    }

    /// Like `send`, but requires a status below 300.
    /// - Throws: `CommandFailure` with the message and code of the problem document, or a different failure if the
    ///   response did not come from this store.
    func request(
        _ method: Transport.Method, _ target: String, headers: [(String, String)] = [], body: [UInt8]? = nil
    ) async throws(CommandFailure) -> ServerResponse {
        let response = try await send(method, target, headers: headers, body: body)
        if response.status >= 300 { throw failure(response, isWrite: method != .get) }
        return response
    }

    /// Fetches and decodes the JSON document at `target`, which is a path and query.
    func fetchDocument<Document: Decodable>(
        _ target: String, as type: Document.Type
    ) async throws(CommandFailure) -> Document {
        try decode(type, from: try await request(.get, target))
    }

    func decode<Document: Decodable>(
        _ type: Document.Type, from response: ServerResponse
    ) throws(CommandFailure) -> Document {
        do {
            return try JSONDecoder().decode(type, from: Data(response.body))
        } catch {
            throw CommandFailure(
                .error, "cannot parse the response from \(url); check that it is a kv server of a compatible version")
        }
    }
}
