internal import HTTPTypes
internal import HummingbirdCore
internal import KVLimits
package import NIOCore

/// Reads the body of one request, subject to size and time limits. Confined to the task that serves the request.
package final class BodyReader {
    /// The bytes of memory that are reserved for each byte of the body, which is held three times: as received, as a
    /// JSON string and as a decoded value.
    static let costPerByte = 3

    /// The request's memory reservation. The server sets it once the sender is known, before any of the body is read.
    var lease: MemoryLease?
    private let request: Request
    private let limits: HTTPServerLimits
    private let startedAt: ContinuousClock.Instant
    private var iterator: RequestBody.AsyncIterator?
    private var isAtEnd: Bool
    private var receivedLength = 0
    private var collectedBody: ByteBuffer?
    /// The declared `Content-Length` in bytes, or `nil` for a chunked body.
    package let declaredLength: Int?

    init(_ request: Request, limits: HTTPServerLimits) {
        self.request = request
        self.limits = limits
        startedAt = .now
        let fields = request.head.headerFields
        declaredLength = fields[.contentLength].flatMap { Int($0) }
        isAtEnd = (declaredLength ?? 0) == 0 && !fields.contains(.transferEncoding)
    }

    /// Whether the request has a body that was not read to its end.
    package var hasUnreadBytes: Bool { !isAtEnd }

    /// Reads the entire body. Later calls return the same body again, so that a request can be retried at another
    /// controller.
    /// - Throws: 413 as soon as the body or its declared length exceeds `limit` bytes; 408 if the body arrives too
    ///   slowly; 400 if the connection closes before the body is complete; 503 if the server has no memory for the
    ///   body.
    package func collect(upTo limit: Int) async throws -> ByteBuffer {
        if let declaredLength, declaredLength > limit {
            // Some clients read the response only after they have sent the whole body, so a moderately long body is
            // read and discarded.
            if declaredLength <= limits.maximumDiscardedLength { _ = try await discardRest() }
            throw Problem.bodyTooLarge(limit: limit)
        }
        guard let body = try await collectWithinBudget(upTo: limit) else {
            lease?.forceResize(to: 0)
            _ = try await discardRest()
            throw Problem.requestMemoryExhausted
        }
        return body
    }

    /// Reads the body, and charges each part to the memory budget before keeping it and reading the next.
    ///
    /// The declared length is not charged in advance, because a sender could then hold the budget without sending
    /// anything. This method also does not wait for memory, because uncounted parts would meanwhile stay buffered in
    /// the connection.
    /// - Returns: `nil` if the budget is exhausted.
    private func collectWithinBudget(upTo limit: Int) async throws -> ByteBuffer? {
        func charge(_ bytes: Int) throws -> Bool {
            guard bytes <= limit else { throw Problem.bodyTooLarge(limit: limit) }
            return lease?.reserveTotal(bytes * Self.costPerByte) ?? true
        }
        guard var body = try await next() ?? collectedBody else { return ByteBuffer() }
        guard try charge(body.readableBytes) else { return nil }
        while var part = try await next() {
            guard try charge(body.readableBytes + part.readableBytes) else { return nil }
            body.writeBuffer(&part)
            let timeout = limits.bodyTimeout + .seconds(body.readableBytes >> 16)
            guard ContinuousClock.now - startedAt < timeout else { throw Problem.bodyTooSlow }
        }
        collectedBody = body
        return body
    }

    /// Reads and discards the rest of the body, within limits, so that the client receives the response.
    /// - Returns: whether the connection may be used for another request.
    func discardRest() async throws -> Bool {
        var discarded = 0
        let deadline = ContinuousClock.now + limits.bodyTimeout
        while !isAtEnd {
            guard let part = try await next() else { break }
            discarded += part.readableBytes
            guard discarded <= limits.maximumDiscardedLength, ContinuousClock.now < deadline else { return false }
        }
        return true
    }

    /// Returns the next part of the body, or `nil` at its end. Hummingbird treats a prematurely closed connection as
    /// the end of a complete body, so the declared length is checked here. For a truncated chunked body,
    /// `ConnectionGuard` reports an error.
    private func next() async throws -> ByteBuffer? {
        guard !isAtEnd else { return nil }
        var current = iterator ?? request.body.makeAsyncIterator()
        let part: ByteBuffer?
        do {
            part = try await current.next()
        } catch {
            isAtEnd = true
            throw Problem.bodyTruncated
        }
        iterator = current
        receivedLength += part?.readableBytes ?? 0
        if part == nil {
            isAtEnd = true
            if let declaredLength, receivedLength < declaredLength { throw Problem.bodyTruncated }
        }
        return part
    }
}
