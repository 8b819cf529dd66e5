internal import AsyncHTTPClient
internal import NIOCore

/// Server-sent events as they arrive. The stream supports one reader, and releasing it closes the connection.
package struct EventStream: AsyncSequence, AsyncIteratorProtocol {
    package typealias Failure = TransportFailure

    private var body: HTTPClientResponse.Body.AsyncIterator
    private var parser = EventParser()
    private var events: ArraySlice<EventParser.Event> = []

    init(_ body: HTTPClientResponse.Body) { self.body = body.makeAsyncIterator() }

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
