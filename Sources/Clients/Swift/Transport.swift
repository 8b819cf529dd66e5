internal import AsyncHTTPClient
internal import FoundationEssentials
internal import KVProtocols
internal import KVSecurity
internal import NIOCore
internal import NIOHTTP1
internal import NIOSSL

/// An HTTP client for the servers of one cluster. It pools connections and adds the cluster's credentials. Each request
/// is sent once. The connections close when the last reference to the transport is released.
package final class Transport: Sendable {
    /// The response size limit in bytes. It fits the largest value that a cluster can allow, as base64, with the
    /// surrounding JSON.
    package static let maximumResponseLength = 100 << 20
    /// The maximum time that a request waits for a connection. A running server accepts connections immediately, even
    /// if it is far away, so after this time another server is the better choice.
    private static let maximumConnectTimeout: Duration = .seconds(2)

    package let access: Access
    private let writesInternalRecords: Bool
    private let pools: ConnectionPools
    private let abandonedRequests = AbandonedRequests()

    /// Creates a transport without connecting.
    /// - Parameter isTracingEnabled: whether requests create tracing spans, which cost time even without a tracer.
    /// - Parameter writesInternalRecords: whether requests may write the internal records of Redis databases.
    package init(_ access: Access, isTracingEnabled: Bool = true, writesInternalRecords: Bool = false) {
        self.access = access
        self.writesInternalRecords = writesInternalRecords
        pools = ConnectionPools(tlsSettings: access.tlsSettings, isTracingEnabled: isTracingEnabled)
    }

    private init(writingInternalRecordsWith other: Transport) {
        (access, pools, writesInternalRecords) = (other.access, other.pools, true)
    }

    /// Returns a transport that shares the connections, and may write the internal records of Redis databases.
    func writingInternalRecords() -> Transport { Transport(writingInternalRecordsWith: self) }

    package enum Method: String, Sendable {
        case get = "GET"
        case put = "PUT"
        case post = "POST"
        case delete = "DELETE"
    }

    /// Sends one request and waits for the whole response, whatever its status.
    /// - Parameters:
    ///   - target: the path and query, already escaped.
    ///   - timeout: the timeout for the whole exchange.
    ///   - onLines: called whenever a line of the body is complete. It may remove the bytes it has read from the body.
    /// - Throws: `TransportFailure` if there was no complete response.
    package func send(
        _ method: Method, _ target: String, to address: ServerAddress, headers: [(String, String)] = [],
        body: [UInt8]? = nil, within timeout: Duration, onLines: (@Sendable (inout ServerResponse) -> Void)? = nil
    ) async throws(TransportFailure) -> ServerResponse {
        let deadline: NIODeadline = .now() + TimeAmount(timeout)
        return try await retryingAfterCAChange { tls throws(TransportFailure) in
            let request: HTTPClient.Request
            do {
                request = try HTTPClient.Request(
                    url: address.url + target, method: HTTPMethod(rawValue: method.rawValue),
                    headers: authorizedHeaders(headers),
                    body: body.map { .byteBuffer(ByteBuffer(bytes: $0)) }, tlsConfiguration: tls)
            } catch {
                throw TransportFailure(error)
            }
            // Stop waiting for a connection before the deadline. If none is available, the failure then shows that the
            // request was never sent, whereas a timeout would leave a write's outcome unknown.
            let connectDeadline: NIODeadline = min(
                .now() + TimeAmount(Self.maximumConnectTimeout), deadline - TimeAmount(timeout / 4))
            return try await pools.client(for: address).sendOnce(
                request, startingBy: connectDeadline, until: deadline,
                abandoningTo: onLines == nil ? abandonedRequests : nil, onLines: onLines)
        }
    }

    /// Runs `request`, and retries it once if its TLS handshake failed and the CA file has since changed. The retry is
    /// safe because such a request was never sent.
    /// - Parameter request: receives the TLS settings, or `nil` to use the connection pools' settings.
    private func retryingAfterCAChange<Value>(
        _ request: (TLSConfiguration?) async throws(TransportFailure) -> Value
    ) async throws(TransportFailure) -> Value {
        guard let file = access.caFile else { return try await request(nil) }
        let trust: CAFile.Trust = file.trust()
        do {
            return try await request(trust.generation == 0 ? nil : trust.configuration)
        } catch {
            guard error.isUntrusted, error.isUnsent else { throw error }
            let latest: CAFile.Trust = file.trust(forceCheck: true)
            guard latest.generation != trust.generation else { throw error }
            return try await request(latest.configuration)
        }
    }

    /// Returns the headers that make the servers of any cluster other than `clusterID` reject a request.
    package static func headers(clusterID: String?) -> [(String, String)] {
        clusterID.map { [("kv-cluster-id", $0)] } ?? []
    }

    /// Opens a stream of server-sent events.
    /// - Parameters:
    ///   - id: the ID of the last event that was read, after which the server resumes.
    ///   - heartbeatSeconds: the heartbeat interval that `target` requests; 1 by default. The stream ends if its
    ///     reader waits for two intervals plus 8 s.
    ///   - reportsLag: whether a watch's heartbeats should report when the watch is lagging.
    ///   - timeout: the timeout for opening the stream.
    /// - Returns: the events, or the response that the server sent instead.
    package func events(
        _ target: String, from address: ServerAddress, headers: [(String, String)] = [], after id: String?,
        heartbeatSeconds: Int? = nil, reportsLag: Bool = false, within timeout: Duration
    ) async throws(TransportFailure) -> EventResponse {
        var headers = headers + [("accept", reportsLag ? "text/event-stream;progress=true" : "text/event-stream")]
        if let id { headers.append(("last-event-id", id)) }
        var request = HTTPClientRequest(url: address.url + target)
        request.headers = authorizedHeaders(headers)
        let client: HTTPClient = pools.client(for: address, isForStreams: true)
        let silenceLimit: TimeAmount = .seconds(Int64(2 * (heartbeatSeconds ?? 1) + 8))
        let deadline: NIODeadline = .now() + TimeAmount(timeout)
        return try await retryingAfterCAChange { tls throws(TransportFailure) in
            request.tlsConfiguration = tls
            do {
                let response = try await client.execute(request, deadline: deadline)
                let type = response.headers.first(name: "content-type") ?? ""
                let reader = ResponseReader(response.body, silenceLimit: silenceLimit)
                guard response.status == .ok, type.lowercased().hasPrefix("text/event-stream") else {
                    let body: [UInt8] = try await reader.collect(upTo: Transport.maximumResponseLength)
                    return .response(
                        ServerResponse(status: Int(response.status.code), body: body, headers: response.headers))
                }
                return .events(EventStream(reader))
            } catch {
                throw TransportFailure(error)
            }
        }
    }

    package enum EventResponse {
        case events(EventStream)
        case response(ServerResponse)
    }

    /// Returns `headers` with the cluster's token, if there is one, and the mark for internal records.
    private func authorizedHeaders(_ headers: [(String, String)]) -> HTTPHeaders {
        var fields = HTTPHeaders(headers)
        if let token = access.token { fields.add(name: "authorization", value: "Bearer \(token)") }
        if writesInternalRecords { fields.add(name: RedisRecordName.writeHeader, value: "true") }
        return fields
    }
}
