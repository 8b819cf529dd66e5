package import KVProtocols

extension StoreClient {
    private struct TransactionResponse: Decodable {
        let committed: Bool
    }

    /// Runs a transaction that is already encoded, and returns whether its comparisons succeeded. Bulk writers use this
    /// method to avoid the cost of `Codable` for every operation and result.
    /// - Parameter key: any key of the transaction. It determines which node receives the request.
    package func commit(json: [UInt8], routingKey key: Key) async throws(StoreError) -> Bool {
        guard let http = connection as? HTTPConnection else {
            throw StoreError(.invalid, "an encoded transaction requires a client that uses HTTP")
        }
        let request = Request(
            .post, "/txn", key: key, headers: [("content-type", Reply.jsonMediaType)], body: json, isWrite: true)
        return try await http.call(request) { reply throws(StoreError) in
            try reply.document(TransactionResponse.self).committed
        }
    }
}
