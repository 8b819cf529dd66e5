internal import AsyncHTTPClient
internal import FoundationEssentials
internal import KVSystem
internal import NIOCore
internal import NIOHTTP1
internal import Synchronization

/// Connections to any server of a cluster, with the credentials that it demands. Each request is sent once. The
/// connections close with the last user.
package final class Transport: Sendable {
    /// The longest value that a cluster may allow, as base64 in JSON, with its frame.
    package static let maximumAnswerLength = 100 << 20
    /// The connect timeout: a running server accepts connections at once, even far away.
    private static let connecting = TimeAmount.seconds(2)
    /// The connections to one server. Further concurrent requests wait for a free one.
    private static let connections = 64
    /// The streams to one server. There are no more ports, so it is the server that rejects a stream, with a reason.
    private static let streamsOfServer = 65_535

    package let access: Access
    private let requests: HTTPClient
    private let connectTimeout: TimeAmount
    private let traces: Bool
    /// By the seconds between heartbeats, from 1 to 60, because a read timeout applies to a whole client.
    private let streams = Mutex<[Int: HTTPClient]>([:])

    /// - Parameter timeout: that of calls. Connecting gives up earlier, so that a write is known to be unsent.
    /// - Parameter traces: whether requests create tracing spans, which cost time even without a tracer.
    package init(_ access: Access, timeout: Duration = .seconds(10), traces: Bool = true) {
        let connecting = min(Transport.connecting, TimeAmount(timeout * 0.75))
        self.access = access
        let group = HTTPClient.defaultEventLoopGroup
        requests = ConnectionSettings(connectTimeout: connecting, connectionsPerHost: Transport.connections)
            .makeClient(on: group.next(), tls: access.encryption, traces: traces)
        connectTimeout = connecting
        self.traces = traces
    }

    deinit {
        // The result of the shutdown can't be reported to anyone.
        requests.shutdown { _ in }
        for client in streams.locked({ Array($0.values) }) { client.shutdown { _ in } }
    }

    package enum Method: String, Sendable {
        case get = "GET"
        case put = "PUT"
        case post = "POST"
        case delete = "DELETE"
    }

    /// Sends one request and waits for the whole answer, whatever its status.
    /// - Parameters:
    ///   - target: path and query, with everything escaped.
    ///   - limit: the timeout for the whole exchange.
    ///   - onLines: called whenever a line of the body is complete. It may remove what it has read from the body.
    /// - Throws: `Silence` when there was no complete answer.
    package func send(
        _ method: Method, _ target: String, to address: ServerAddress, headers: [(String, String)] = [],
        body: [UInt8]? = nil, within limit: Duration, onLines: (@Sendable (inout ServerAnswer) -> Void)? = nil
    ) async throws(Silence) -> ServerAnswer {
        let request: HTTPClient.Request
        do {
            request = try HTTPClient.Request(
                url: address.url + target, method: HTTPMethod(rawValue: method.rawValue), headers: fields(headers),
                body: body.map { .byteBuffer(ByteBuffer(bytes: $0)) })
        } catch {
            throw Silence(error)
        }
        return try await requests.sendOnce(request, until: .now() + TimeAmount(limit), onLines: onLines)
    }

    /// The headers that make every other cluster reject a request.
    package static func headers(clusterID: String?) -> [(String, String)] {
        clusterID.map { [("kv-cluster-id", $0)] } ?? []
    }

    /// Begins to read server-sent events.
    /// - Parameters:
    ///   - id: that of the last event that was read, from which the server continues.
    ///   - heartbeatSeconds: as requested in `target`; 1 by default. Silence for twice that plus 8 s ends the stream.
    ///   - progress: whether a watch's heartbeats should report that it is behind.
    ///   - limit: the timeout for the beginning.
    /// - Returns: the events, or the server's answer in their place.
    package func events(
        _ target: String, from address: ServerAddress, headers: [(String, String)] = [], after id: String?,
        heartbeatSeconds: Int? = nil, progress: Bool = false, within limit: Duration
    ) async throws(Silence) -> EventAnswer {
        var headers = headers + [("accept", progress ? "text/event-stream;progress=true" : "text/event-stream")]
        if let id { headers.append(("last-event-id", id)) }
        var request = HTTPClientRequest(url: address.url + target)
        request.headers = fields(headers)
        do {
            let client = streamClient(heartbeatSeconds: heartbeatSeconds ?? 1)
            let response = try await client.execute(request, deadline: .now() + TimeAmount(limit))
            let type = response.headers.first(name: "content-type") ?? ""
            guard response.status == .ok, type.lowercased().hasPrefix("text/event-stream") else {
                return .answer(try await Transport.whole(response))
            }
            return .events(EventStream(response.body))
        } catch {
            throw Silence(error)
        }
    }

    package enum EventAnswer {
        case events(EventStream)
        case answer(ServerAnswer)
    }

    private func streamClient(heartbeatSeconds: Int) -> HTTPClient {
        streams.locked { clients in
            if let client = clients[heartbeatSeconds] { return client }
            let client = ConnectionSettings(
                connectTimeout: connectTimeout, readTimeout: .seconds(Int64(2 * heartbeatSeconds + 8)),
                connectionsPerHost: Transport.streamsOfServer
            ).makeClient(on: HTTPClient.defaultEventLoopGroup, tls: access.encryption, traces: traces)
            clients[heartbeatSeconds] = client
            return client
        }
    }

    private func fields(_ headers: [(String, String)]) -> HTTPHeaders {
        var fields = HTTPHeaders(headers)
        if let token = access.token { fields.add(name: "authorization", value: "Bearer \(token)") }
        return fields
    }

    private static func whole(_ response: HTTPClientResponse) async throws -> ServerAnswer {
        let body = try await response.body.collect(upTo: Transport.maximumAnswerLength)
        return ServerAnswer(
            status: Int(response.status.code), body: Array(body.readableBytesView), headers: response.headers)
    }
}
