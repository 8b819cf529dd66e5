package import KVClient

/// What every transfer needs: the connection to the cluster, and a receiver for its events.
package struct TransferContext: Sendable {
    package typealias Query = [(String, String?)]

    package var store: StoreClient
    /// How long a server may take for one request.
    package var requestTimeout: Duration
    /// How long a restore waits for all processes to confirm a revocation.
    package var revocationTimeout = Duration.seconds(15)
    let clock = TransferClock()
    /// May be called concurrently.
    package let report: @Sendable (TransferEvent) -> Void

    package init(_ store: StoreClient, report: @escaping @Sendable (TransferEvent) -> Void = { _ in }) {
        self.store = store
        self.report = report
        requestTimeout = store.timeout
    }

    /// The query parameter that passes `requestTimeout` to a server.
    var timeoutParameter: (String, String?) { ("timeout", String(Int(requestTimeout / .milliseconds(1)))) }

    /// The same context, with requests going to the cluster's controller.
    var controller: TransferContext { replacingStore(with: store.controller()) }

    func replacingStore(with store: StoreClient) -> TransferContext {
        var context: TransferContext = self
        context.store = store
        return context
    }

    /// Sends a request of the HTTP API that `StoreClient` has no call for.
    package func request(
        _ method: Transport.Method, _ path: String, _ query: Query = [], headers: [(String, String)] = [],
        body: [UInt8]? = nil
    ) async throws(TransferError) -> ServerResponse {
        do { return try await store.send(method, path, query: query, headers: headers, body: body) } catch {
            throw TransferError(error)
        }
    }

    package func fetch<Document: Decodable>(
        _ path: String, _ query: Query = [], as type: Document.Type
    ) async throws(TransferError) -> Document {
        try decode(type, from: await request(.get, path, query))
    }

    package func decode<Document: Decodable>(
        _ type: Document.Type, from response: ServerResponse
    ) throws(TransferError) -> Document {
        do { return try store.decode(type, from: response) } catch { throw TransferError(error) }
    }

    func note(_ message: String) { report(.note(message)) }

    func warn(_ message: String) { report(.warning(message)) }

    /// - Parameter total: 0 if it is not known.
    func progress(_ stage: TransferEvent.Stage, _ done: some BinaryInteger, of total: UInt64 = 0) {
        report(.progress(stage, done: UInt64(clamping: done), total: total == 0 ? nil : total))
    }

    func endProgress() { report(.progressEnded) }
}
