internal import AsyncHTTPClient
internal import HummingbirdCore
internal import NIOCore

/// Copies a streamed response from a node, or from the active controller, to a client. The source may be idle for a
/// long time, or hang.
enum StreamRelay {
    private static let pollInterval = Duration.milliseconds(250)

    /// Copies `body` to `writer` until the body ends or `shouldStop` returns `true`. Only one part of the body is
    /// buffered at a time, so a slow client costs no memory.
    static func copy(
        _ body: HTTPClientResponse.Body, to writer: inout any ResponseBodyWriter,
        until shouldStop: @escaping @Sendable () async -> Bool
    ) async throws {
        let (parts, partsContinuation) = AsyncThrowingStream<ByteBuffer, any Error>.makeStream()
        let (writeAcks, writeAcksContinuation) = AsyncStream<Void>.makeStream()
        let readTask = Task {
            do {
                var writeAcks = writeAcks.makeAsyncIterator()
                for try await part in body {
                    partsContinuation.yield(part)
                    guard await writeAcks.next() != nil else { break }
                }
                partsContinuation.finish()
            } catch {
                partsContinuation.finish(throwing: error)
            }
        }
        let pollTask = Task {
            while await !shouldStop() { try await Task.sleep(for: pollInterval) }
            partsContinuation.finish()
        }
        defer {
            readTask.cancel()
            pollTask.cancel()
        }
        for try await part in parts {
            try await writer.write(part)
            writeAcksContinuation.yield()
        }
    }
}
