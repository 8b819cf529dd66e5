import FoundationEssentials
import KVClient
import KVDocuments
import KVSystem

/// One address of a cluster, as the user gave it: either a node, or the controller, which forwards key requests.
///
/// An endpoint sends each request once, and only to its own server. It does not retry, because the server already waits
/// for a leader until the request's timeout. It does not contact other nodes, because their addresses may be
/// unreachable from the user's machine.
struct Endpoint: Sendable {
    /// The address as `http://host:port` or `https://host:port`, followed by its path if it has one, without a trailing
    /// slash. If the address is invalid, this is the original text.
    let url: String
    private(set) var timeout: Duration
    /// The expected cluster ID. It is set if the address was discovered instead of given by the user, so that a server
    /// of another cluster rejects the requests.
    var clusterID: String?
    /// Whether the probe found a control port that could not reach a working controller.
    var lacksController = false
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

    /// Whether the URL has a path, as it may behind a reverse proxy.
    var hasPath: Bool { url.count { $0 == "/" } > 2 }

    /// Returns an endpoint for another server, with the same credentials and timeout.
    func sibling(at url: String) -> Endpoint { Endpoint(url: url, timeout: timeout, transport: transport) }

    func replacingTimeout(with timeout: Duration) -> Endpoint {
        var endpoint = self
        endpoint.timeout = max(.milliseconds(1), timeout)
        return endpoint
    }

    /// Checks the address and the credentials without sending anything.
    func validate() throws(CommandFailure) { _ = try validatedConnection() }

    /// Returns the validated address and transport.
    /// - Throws: `CommandFailure` if the address or an environment variable is invalid, or a token would be sent
    ///   without TLS.
    private func validatedConnection() throws(CommandFailure) -> (ServerAddress, Transport) {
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
            throw failure(error, isWrite: method != .get, expiryMessage: await certificateExpiryMessage(after: error))
        }
    }

    private func certificateExpiryMessage(after transportFailure: TransportFailure) async -> String? {
        guard transportFailure.isUntrusted else { return nil }
        return await CertificateDates.expiryMessage(at: url, caPath: TargetOptions.environmentVariable("KV_CA"))
    }

    /// Like `send`, but requires a status below 300.
    /// - Throws: `CommandFailure` with the message and code of the problem document, or a different failure if the
    ///   response did not come from this store.
    func request(
        _ method: Transport.Method, _ target: String, headers: [(String, String)] = [], body: [UInt8]? = nil
    ) async throws(CommandFailure) -> ServerResponse {
        let response = try await send(method, target, headers: headers, body: body)
        if response.status >= 300 { throw failure(response, isWrite: method != .get) }
        guard !target.hasPrefix("/kv/") || response.isFromNode else {
            throw Endpoint.foreignResponseFailure(response, from: url, isWrite: method != .get)
        }
        return response
    }

    /// Opens a stream of server-sent events.
    /// - Parameter id: the ID of the last event that was read. The server resumes after that event.
    func events(_ target: String, after id: String?, heartbeatSeconds: Int? = nil) async throws(CommandFailure)
        -> EventStream
    {
        let (address, transport) = try validatedConnection()
        let response: Transport.EventResponse
        do throws(TransportFailure) {
            response = try await transport.events(
                target, from: address, headers: Transport.headers(clusterID: clusterID), after: id,
                heartbeatSeconds: heartbeatSeconds, within: timeout)
        } catch {
            throw failure(error, isWrite: false, expiryMessage: await certificateExpiryMessage(after: error))
        }
        switch response {
        case .events(let events): return events
        case .response(let response): throw failure(response, isWrite: false)
        }
    }

    /// A client for bulk operations on this address's whole cluster. Requests go directly to each key's leader, and
    /// writes that were not applied are retried until `timeout`.
    func makeStoreClient(fallbacks: [Endpoint]) throws(CommandFailure) -> StoreClient {
        let (address, transport) = try validatedConnection()
        var addresses = [address]
        for fallback in fallbacks { addresses.append(try fallback.validatedConnection().0) }
        var store = StoreClient(addresses, transport, timeout)
        store.log = ClientLog { Terminal.printError($0) }
        return store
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
