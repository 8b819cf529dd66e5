internal import AsyncHTTPClient
internal import HummingbirdCore
internal import NIOCore

/// Copies a streamed response from a node, or from the active controller, to a client. The source may be idle for a
/// long time, or hang.
enum StreamRelay {
    private static let pollInterval = Duration.milliseconds(250)

    /// Copies `body` to `writer` until the body ends or `isOver` returns `true`. Only one part of the body is buffered
    /// at a time, so a slow client costs no memory.
    static func copy(
        _ body: HTTPClientResponse.Body, to writer: inout any ResponseBodyWriter,
        until isOver: @escaping @Sendable () async -> Bool
    ) async throws {
        let (parts, received) = AsyncThrowingStream<ByteBuffer, any Error>.makeStream()
        let (receipts, written) = AsyncStream<Void>.makeStream()
        let reading = Task {
            do {
                var receipts = receipts.makeAsyncIterator()
                for try await part in body {
                    received.yield(part)
                    guard await receipts.next() != nil else { break }
                }
                received.finish()
            } catch {
                received.finish(throwing: error)
            }
        }
        let watching = Task {
            while await !isOver() { try await Task.sleep(for: pollInterval) }
            received.finish()
        }
        defer {
            reading.cancel()
            watching.cancel()
        }
        for try await part in parts {
            try await writer.write(part)
            written.yield()
        }
    }
}
