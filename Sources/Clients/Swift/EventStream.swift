internal import AsyncHTTPClient
internal import NIOCore

/// Server-sent events as they arrive. The stream supports one reader, and releasing it closes the connection.
package struct EventStream: AsyncSequence, AsyncIteratorProtocol {
    package typealias Failure = TransportFailure

    private let body: ResponseReader
    private var parser = EventParser()
    private var events: ArraySlice<EventParser.Event> = []

    init(_ body: ResponseReader) { self.body = body }

    package func makeAsyncIterator() -> EventStream { self }

    /// - Returns: `nil` when the server has ended the stream.
    /// - Throws: `TransportFailure` if the connection failed, or the data is not one of this store's event streams.
    package mutating func next() async throws(TransportFailure) -> EventParser.Event? {
        do {
            while events.isEmpty {
                guard let part = try await body.next() else { return nil }
                guard let parsed = parser.parse(part.readableBytesView) else {
                    throw NIOTooManyBytesError(maxBytes: EventParser.maximumLineBytes)
                }
                events = parsed[...]
            }
        } catch {
            throw TransportFailure(error)
        }
        return events.popFirst()
    }
}

/// Reads a response body, and fails if the server is silent for too long. Only the time within `next` is measured. The
/// HTTP client's read timeout would also run while a slow reader holds the response back.
///
/// `@unchecked Sendable`, because the body has one reader, which waits for the task that uses `parts`.
final class ResponseReader: @unchecked Sendable {
    private var parts: HTTPClientResponse.Body.AsyncIterator
    private let silenceLimit: TimeAmount

    init(_ body: HTTPClientResponse.Body, silenceLimit: TimeAmount) {
        parts = body.makeAsyncIterator()
        self.silenceLimit = silenceLimit
    }

    /// Returns `nil` at the end of the body.
    func next() async throws -> ByteBuffer? {
        let read = Task { try await parts.next() }
        let timer: Scheduled<Void> = HTTPClient.defaultEventLoopGroup.any().scheduleTask(in: silenceLimit) {
            read.cancel()
        }
        defer { timer.cancel() }
        do {
            return try await withTaskCancellationHandler {
                try await read.value
            } onCancel: {
                read.cancel()
            }
        } catch {
            throw read.isCancelled && !Task.isCancelled ? HTTPClientError.readTimeout : error
        }
    }

    func collect(upTo maximumBytes: Int) async throws -> [UInt8] {
        var bytes: [UInt8] = []
        while let part = try await next() {
            bytes += part.readableBytesView
            guard bytes.count <= maximumBytes else { throw NIOTooManyBytesError(maxBytes: maximumBytes) }
        }
        return bytes
    }
}
