import AsyncHTTPClient
import FoundationEssentials
import Glibc
import KVClient
import KVConfiguration
import KVController
import KVDocuments
import KVNode
import KVProtocols
import KVSecurity
import KVSystem
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL

/// Sends heartbeats as JSON over HTTP.
struct HTTPControllerLink: ControllerLink {
    /// The timeout of a heartbeat. It is short, because the next heartbeat follows soon.
    static let timeout = TimeAmount.seconds(2)
    /// The response size limit in bytes. A response holds at most one cluster map.
    static let maximumResponseBytes = 16 << 20

    /// `http` or `https`.
    let scheme: String
    /// `host:port` of the controller.
    var address: String
    let client: HTTPClient
    let certificates: ClusterCertificates?
    /// The controller at `address`, if it is in this process. It is called directly, because a node cannot always reach
    /// its own advertised address.
    var localController: EmbeddedController?

    /// Calls `body` with a client for one frequently used address, and shuts the client down afterwards, even after an
    /// error. The client has its own event loop, so that heartbeats can report that the node's core is blocked.
    static func withClient(_ tlsSettings: TLSConfiguration?, _ body: (HTTPClient) async throws -> Void) async throws {
        try await ServerProcess.withEventLoops(1) { try await withClient($0, tlsSettings, body) }
    }

    private static func withClient(
        _ group: any EventLoopGroup, _ tlsSettings: TLSConfiguration?, _ body: (HTTPClient) async throws -> Void
    ) async throws {
        let client = ConnectionSettings(connectTimeout: .seconds(1), readTimeout: timeout, connectionsPerHost: 8)
            .makeClient(on: group, tls: tlsSettings)
        do {
            try await body(client)
        } catch {
            // Report the original error, not a shutdown failure.
            do { try await client.shutdown() } catch {}
            throw error
        }
        try await client.shutdown()
    }

    func heartbeat(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        guard let localController else { return try await post(heartbeat) }
        do {
            // A blocked local controller must not delay the search for another controller.
            return try await abandonable { try await localController.heartbeat(heartbeat) }
        } catch let error as ControllerError {
            guard error.code == .notActive else { throw ControllerLinkError(address: address, reason: error.message) }
            throw ControllerRedirect(address: nil)
        }
    }

    private func post(_ heartbeat: Heartbeat) async throws -> HeartbeatReply {
        var request = HTTPClientRequest(url: "\(scheme)://\(address)/internal/heartbeat")
        request.method = .POST
        request.tlsConfiguration = certificates?.renewedClient
        request.headers.add(name: "content-type", value: "application/json")
        request.body = .bytes(ByteBuffer(bytes: try JSONEncoder().encode(heartbeat)))
        let status: HTTPResponseStatus
        let body: ByteBuffer
        let location: String?
        do {
            let response = try await client.execute(request, deadline: .now() + HTTPControllerLink.timeout)
            status = response.status
            location = response.headers.first(name: "location")
            body = try await response.body.collect(upTo: HTTPControllerLink.maximumResponseBytes)
        } catch let error as CancellationError {
            throw error
        } catch {
            throw ControllerLinkError(address: address, reason: ControllerLinkError.reason(of: error))
        }
        if status == .misdirectedRequest {
            throw ControllerRedirect(
                address: location.flatMap { NetworkAddress(String($0.trimmingPrefix("//"))) }?.description)
        }
        guard status == .ok else {
            let detail = ProblemDocument(Array(body.readableBytesView)).map { ": \($0.summary)" } ?? ""
            throw ControllerLinkError(address: address, reason: "status \(status.code)\(detail)")
        }
        do {
            return try JSONDecoder().decode(HeartbeatReply.self, from: Data(body.readableBytesView)).validated()
        } catch let error as RangeError {
            throw ControllerLinkError(address: address, reason: "the response is invalid: \(error)")
        } catch {
            throw ControllerLinkError(
                address: address,
                reason: "the response is not from a compatible controller; check its address and version")
        }
    }
}

/// Why a heartbeat got no valid response.
struct ControllerLinkError: Error, CustomStringConvertible {
    var address: String
    var reason: String

    var description: String { "\(address): \(reason)" }

    /// Describes `error` for an operator. The HTTP library's own descriptions are meant for its developers.
    static func reason(of error: any Error) -> String {
        if error is NIOTooManyBytesError { return "the response exceeds the maximum size of a cluster map" }
        let failure = TransportFailure(error)
        return failure.isUntrusted
            ? "the TLS handshake failed; check that the cluster CA signed the certificates of both processes"
            : failure.reason
    }
}
