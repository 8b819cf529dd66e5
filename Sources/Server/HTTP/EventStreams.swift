internal import HTTPTypes
package import HummingbirdCore
internal import KVLimits
internal import KVSecurity
package import NIOCore
internal import Synchronization

/// The server-sent events of one server: how many streams are open, and when they have to end.
package final class EventStreams: Sendable {
    package static let maximumStreams = 128

    /// The client of a stream.
    package struct Client: Sendable {
        let grant: Grant
        let isStillGranted: @Sendable () -> Bool

        /// A client on a server that requires no tokens.
        package static let anybody = Client(grant: .everything, isStillGranted: { true })
    }

    private let limit: StreamLimit
    private let isEnding = Atomic<Bool>(false)

    /// - Parameter limit: how many streams may be open; see `StreamLimit`.
    package init(limit: Int = EventStreams.maximumStreams) { self.limit = StreamLimit(limit) }

    /// Ends every stream soon, as the server stops. Connections are served by separate tasks, which a service's
    /// shutdown does not reach.
    package func end() { isEnding.store(true, ordering: .relaxed) }

    /// Whether the stream has to end. Every writer of a stream checks this at least twice a second.
    package var isOver: Bool { isEnding.load(ordering: .relaxed) || Task.isCancelled }

    /// An answer that is a stream, written by `body` until it returns or the client's token is revoked.
    /// - Throws: 503 when there are too many.
    package func stream(
        for client: Client, _ body: @escaping @Sendable (inout any ResponseBodyWriter) async throws -> Void
    ) throws(Problem) -> Response {
        let place: StreamLimit.Place
        do {
            place = try limit.takePlace(for: client.grant)
        } catch {
            throw .serviceUnavailable("too_many_streams", error.message)
        }
        return EventStreams.response { writer in
            defer { withExtendedLifetime(place) {} }
            var granted: any ResponseBodyWriter = GrantedWriter(base: writer, isStillGranted: client.isStillGranted)
            do { try await body(&granted) } catch is TokenTakenBack {}
        }
    }

    /// The response for a stream that has already been admitted.
    package static func response(
        _ body: @escaping @Sendable (inout any ResponseBodyWriter) async throws -> Void
    ) -> Response {
        var headers: HTTPFields = [.contentType: HTTPField.eventStream.value]
        headers.append(contentsOf: HTTPField.unbuffered)
        return Response(
            status: .ok, headers: headers,
            body: ResponseBody { writer in
                try await body(&writer)
                try await writer.finish(nil)
            })
    }
}

private struct TokenTakenBack: Error {}

/// Ends a stream whose client's token is no longer valid. Streams send something at least once a second.
private struct GrantedWriter: ResponseBodyWriter {
    var base: any ResponseBodyWriter
    let isStillGranted: @Sendable () -> Bool

    mutating func write(_ buffer: ByteBuffer) async throws {
        guard isStillGranted() else { throw TokenTakenBack() }
        try await base.write(buffer)
    }

    /// Does nothing, as the owner of the stream ends it.
    consuming func finish(_ trailingHeaders: HTTPFields?) async throws {}
}

extension ByteBuffer {
    /// Appends one event. `data` is JSON generated here, which has no line ends.
    package mutating func writeEvent(_ event: String, id: String? = nil, data: [UInt8]) {
        reserveCapacity(minimumWritableBytes: data.count + event.utf8.count + (id?.utf8.count ?? 0) + 24)
        if let id { writeString("id: \(id)\n") }
        writeString("event: \(event)\ndata: ")
        writeBytes(data)
        writeStaticString("\n\n")
    }
}
