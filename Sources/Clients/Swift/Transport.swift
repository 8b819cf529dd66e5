internal import AsyncHTTPClient
internal import Foundation
internal import NIOCore
internal import NIOHTTP1

/// Connections to any server of a cluster, with the credentials that it demands. Each request is sent once. The
/// connections close with the last user.
package final class Transport: Sendable {
    /// The longest value that a cluster may allow, as base64 in JSON, with its frame.
    package static let maximumAnswerLength = 100 << 20
    /// The connect timeout: a running server accepts connections at once, even far away.
    private static let connecting = TimeAmount.seconds(2)
    /// The connections to one server. Further concurrent requests wait for a free one.
    private static let connections = 64
    /// The maximum number of streams. No server allows more, and a further one would wait for ever for another to end.
    private static let streamsOfServer = 128
    /// The read timeout of streams, over which the server sends something every second.
    private static let silence = TimeAmount.seconds(10)

    package let access: Access
    private let requests: HTTPClient
    private let streams: HTTPClient

    package init(_ access: Access) {
        self.access = access
        let group = HTTPClient.defaultEventLoopGroup
        requests = ConnectionSettings(connectTimeout: Transport.connecting, connectionsPerHost: Transport.connections)
            .makeClient(on: group, tls: access.encryption)
        streams = ConnectionSettings(
            connectTimeout: Transport.connecting, readTimeout: Transport.silence,
            connectionsPerHost: Transport.streamsOfServer
        ).makeClient(on: group, tls: access.encryption)
    }

    deinit {
        // The result of the shutdown can't be reported to anyone.
        requests.shutdown { _ in }
        streams.shutdown { _ in }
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
    /// - Throws: `Silence` when there was no complete answer.
    package func send(
        _ method: Method, _ target: String, to address: ServerAddress, headers: [(String, String)] = [],
        body: [UInt8]? = nil, within limit: Duration
    ) async throws(Silence) -> ServerAnswer {
        let request = request(method, target, address, headers, body)
        do {
            return try await withThrowingTaskGroup(of: ServerAnswer?.self) { [requests] group in
                group.addTask {
                    let response = try await requests.execute(request, deadline: .now() + TimeAmount(limit))
                    return try await Transport.whole(response)
                }
                // The HTTP client's own deadline covers only the head of an answer.
                group.addTask {
                    try await Task.sleep(for: limit)
                    return nil
                }
                defer { group.cancelAll() }
                guard let first = try await group.next(), let answer = first else {
                    throw HTTPClientError.deadlineExceeded
                }
                return answer
            }
        } catch {
            throw Silence(error)
        }
    }

    /// Begins to read server-sent events.
    /// - Parameters:
    ///   - id: that of the last event that was read, from which the server continues.
    ///   - limit: the timeout for the beginning. Afterwards the stream ends after 10 s without data.
    /// - Returns: the events, or the server's answer in their place.
    package func events(
        _ target: String, from address: ServerAddress, after id: String?, within limit: Duration
    ) async throws(Silence) -> EventAnswer {
        var headers = [("accept", "text/event-stream")]
        if let id { headers.append(("last-event-id", id)) }
        let request = request(.get, target, address, headers, nil)
        do {
            let response = try await streams.execute(request, deadline: .now() + TimeAmount(limit))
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

    private func request(
        _ method: Method, _ target: String, _ address: ServerAddress, _ headers: [(String, String)], _ body: [UInt8]?
    ) -> HTTPClientRequest {
        var request = HTTPClientRequest(url: address.url + target)
        request.method = HTTPMethod(rawValue: method.rawValue)
        if let token = access.token { request.headers.add(name: "authorization", value: "Bearer \(token)") }
        for (name, value) in headers { request.headers.add(name: name, value: value) }
        if let body { request.body = .bytes(ByteBuffer(bytes: body)) }
        return request
    }

    private static func whole(_ response: HTTPClientResponse) async throws -> ServerAnswer {
        let body = try await response.body.collect(upTo: Transport.maximumAnswerLength)
        return ServerAnswer(
            status: Int(response.status.code), body: Array(body.readableBytesView), headers: response.headers)
    }
}
