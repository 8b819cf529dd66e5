internal import KVDocuments
internal import KVJSON
internal import KVProtocols
internal import KVSystem
internal import Synchronization

/// One HTTP request that combines several client calls. The request is sent once. The response is streamed, and each
/// call receives its result as soon as that result arrives.
final class StreamedBatch: Sendable {
    /// What the response shows about whether further batches to this server are worthwhile.
    enum Assessment {
        case worthwhile
        /// The batch failed, or had values so large that separate requests are cheaper.
        case notWorthwhile
        /// The server, or a proxy in front of it, does not support streamed batches.
        case unsupported
    }

    private static let mediaType: String = "application/x-ndjson"
    private static let largeResponseBytes: Int = 256 << 10
    /// The timeout of the empty batch that checks whether a server supports streamed batches.
    private static let probeTimeout: Duration = .seconds(5)

    private let calls: [CombinedCall]
    private let address: ServerAddress
    private let parseProgress: Mutex<(bytes: Int, isMalformed: Bool)> = Mutex((0, false))

    init(_ calls: [CombinedCall], to address: ServerAddress) {
        self.calls = calls
        self.address = address
    }

    /// Sends the batch. When this returns, every call has received its `Delivery`.
    func send(over transport: Transport, headers: [(String, String)]) async -> Assessment {
        let now: ContinuousClock.Instant = .now
        let serverTimeout: Duration = calls.map { $0.deadlines.server - now }.min() ?? Self.probeTimeout
        let clientTimeout: Duration = calls.map { $0.deadlines.client - now }.min() ?? Self.probeTimeout
        var body: [UInt8] = Array(#"{"operations":["#.utf8)
        for (index, call) in calls.enumerated() {
            if index > 0 { body.append(UInt8(ascii: ",")) }
            body += call.json
        }
        body += "]}".utf8
        let response: ServerResponse
        do {
            response = try await transport.send(
                .post, Request(.post, "/batch", [("stream", "true")]).pathAndQuery(timeout: serverTimeout), to: address,
                headers: headers + [("content-type", Reply.jsonMediaType)], body: body, within: clientTimeout
            ) { self.consumeLines(from: &$0) }
        } catch {
            for call in calls { call.deliver(.failure(StoreError(error, from: address, isWrite: call.isWrite))) }
            return .notWorthwhile
        }
        return finish(with: response)
    }

    private func finish(with response: ServerResponse) -> Assessment {
        let reply = Reply(response: response, address: address, isWrite: calls.first?.isWrite ?? false)
        let error: StoreError = response.status >= 400 ? reply.failure() : reply.notFromKVServerError()
        // The store rejects a whole batch if one operation is invalid or forbidden, and applies none of it. Each call
        // then sends a separate request.
        let isRejected: Bool = 400..<500 ~= response.status && !error.mayHaveHappened && !error.code.isEmpty
        for call in calls { call.deliver(isRejected ? .sendIndividually(nil) : .failure(error)) }
        let (bytes, isMalformed) = parseProgress.locked { $0 }
        // A temporary error does not count against batching, because separate requests would have failed too. The
        // exception is `overloaded`: the store lacked memory for the batch.
        let isTemporary: Bool = error.isRetryable && !["", "overloaded"].contains(error.code)
        if response.status >= 500, isTemporary, !calls.isEmpty { return .worthwhile }
        if response.status >= 500 || isRejected && error.code != "unknown_parameter" { return .notWorthwhile }
        guard Self.isStream(response), bytes > 0, !isMalformed else { return .unsupported }
        return bytes > Self.largeResponseBytes ? .notWorthwhile : .worthwhile
    }

    private static func isStream(_ response: ServerResponse) -> Bool {
        response.status == 200 && response.isFromNode && response.header("content-type") == mediaType
            && response.header("content-encoding").isEmpty
    }

    /// Removes the complete lines from the body, and delivers their results.
    private func consumeLines(from response: inout ServerResponse) {
        guard Self.isStream(response), !parseProgress.locked({ $0.isMalformed }) else { return }
        let server: String = response.header("kv-served-by")
        var start: Int = 0
        response.body.withUnsafeBytes { bytes in
            while let end = bytes[start...].firstIndex(of: UInt8(ascii: "\n")) {
                let results: [StreamedResult]? = StreamedResult.parseResults(in: .init(rebasing: bytes[start..<end]))
                let isValid: Bool = results?.allSatisfy { deliver($0, from: server) } ?? false
                parseProgress.locked { $0 = ($0.bytes + end + 1 - start, !isValid) }
                start = end + 1
                guard isValid else { return }
            }
        }
        response.body.removeFirst(start)
    }

    /// Delivers a result to its call. Returns `false` if the result is malformed or does not belong to any of the
    /// calls.
    /// - Parameter server: the name of the node that sent the response.
    private func deliver(_ streamed: StreamedResult, from server: String) -> Bool {
        guard calls.indices.contains(streamed.index), let result = streamed.result(of: calls[streamed.index].operation)
        else { return false }
        let isReadOmittedFromFullBatch: Bool =
            result.error?.code == Reply.batchFullCode && !calls[streamed.index].isWrite
        // Only a leader executes an operation, but any node can reject it, so only a success shows that `server` is the
        // leader.
        let leader: String? = streamed.leader ?? (result.error == nil ? server : nil)
        calls[streamed.index].deliver(
            isReadOmittedFromFullBatch ? .sendIndividually(nil) : .result(result, leader: leader))
        return true
    }
}
