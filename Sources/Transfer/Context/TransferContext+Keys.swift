package import KVClient
package import KVDocuments
import KVJSON

/// Reads keys and listings with the details that only the HTTP API has, such as previews of values.
extension TransferContext {
    package static let keysPerPage = 1_000

    package var node: String? { store.node }

    /// The same context, with requests that may write the internal records of Redis databases.
    func allowingInternalRecords() -> TransferContext { replacingStore(with: store.writingInternalRecords()) }

    /// The cursor of a listing or prefix request that continues after `key`.
    package static func cursor(after key: String) -> String {
        String(decoding: Base64.encodeURLSafe(Array(key.utf8)), as: UTF8.self)
    }

    package static func key(ofCursor cursor: String) -> [UInt8]? { Base64.decodeURLSafe(Array(cursor.utf8)) }

    /// Reads a key. Returns `nil` if it does not exist.
    package func get(_ key: String) async throws -> EntryDocument? {
        do {
            let response: ServerResponse = try await request(
                .get, KeyTarget.make(key, .value), [timeoutParameter, ("node", node)],
                headers: [("accept", "application/json")])
            return try decode(EntryDocument.self, from: response)
        } catch  where error.code == .notFound {
            return nil
        }
    }

    /// Fetches one page of a listing.
    /// - Parameter acceptsPartialPages: whether the page may lack the keys of unavailable partitions. The caller must
    ///   then report that as a failure.
    /// - Throws: `TransferError` with the code `noQuorum` if a partition is unavailable, unless `acceptsPartialPages`.
    package func list(
        _ prefix: String?, cursor: String?, limit: Int = TransferContext.keysPerPage,
        _ options: [(String, String?)] = [], acceptsPartialPages: Bool = false
    ) async throws -> (page: KeysDocument, response: ServerResponse) {
        let parameters: [(String, String?)] = [("prefix", prefix), ("limit", String(limit)), ("cursor", cursor)]
        let response: ServerResponse = try await requestPage(
            parameters + options + [("node", node)], acceptsPartialPages)
        guard let page = KeysDocument(json: response.body) else { throw TransferError(response.parseError) }
        // Nodes of 0.6.0 return a partial page without being asked.
        if !acceptsPartialPages { try Self.requireComplete(page) }
        return (page, response)
    }

    /// Asks for a complete page first, because another endpoint may be able to reach all partitions.
    private func requestPage(_ parameters: Query, _ acceptsPartialPages: Bool) async throws(TransferError)
        -> ServerResponse
    {
        let failure: TransferError
        do { return try await request(.get, "/keys", parameters) } catch {
            guard acceptsPartialPages, error.problemCode == "no_partition" else { throw error }
            failure = error
        }
        do {
            return try await request(.get, "/keys", parameters + [("partial", "true")])
        } catch {
            // Nodes of 0.6.0 reject the parameter.
            throw error.problemCode == "unknown_parameter" ? failure : error
        }
    }

    /// Visits the pages of a listing until `body` returns `false`.
    package func scan(
        _ prefix: String, after start: String? = nil, limit: Int = TransferContext.keysPerPage,
        _ options: [(String, String?)] = [], _ body: (KeysDocument) async throws -> Bool
    ) async throws {
        var cursor: String? = start.map(Self.cursor)
        repeat {
            let page: KeysDocument = try await list(prefix, cursor: cursor, limit: limit, options).page
            guard try await body(page) else { return }
            cursor = page.nextCursor
        } while cursor != nil
    }

    private static func requireComplete(_ page: KeysDocument) throws(TransferError) {
        guard !page.incomplete.isEmpty else { return }
        throw TransferError(
            .noQuorum,
            "cannot find all keys with the prefix (unavailable partitions: \(page.incomplete.count)); run `kv status` "
                + "for details", isTransient: true)
    }
}
