import KVClient
import KVDocuments
import KVHTTP

/// Reads keys and listings for a command.
struct KeyReader: Sendable {
    let client: CommandClient
    let target: TargetOptions
    let node: String?
    /// Whether a listing may return a page that lacks the keys of unavailable partitions. The caller must then report
    /// that as a failure.
    var acceptsPartialPages = false

    init(_ target: TargetOptions, node: String? = nil) {
        client = target.client(node: node)
        self.target = target
        self.node = node
    }

    /// The cursor of a listing or prefix request that continues after `key`.
    static func cursor(after key: String) -> String {
        String(decoding: Base64.encodeURLSafe(Array(key.utf8)), as: UTF8.self)
    }

    static func key(of cursor: String) -> [UInt8]? { Base64.decodeURLSafe(Array(cursor.utf8)) }

    /// Reads a key. Returns `nil` if it does not exist.
    func get(_ key: String) async throws -> EntryDocument? {
        do {
            let response: ServerResponse = try await client.request(
                .get, try target.pathForKey(key, [("node", node)]), headers: [("accept", "application/json")])
            return try client.decode(EntryDocument.self, from: response)
        } catch let failure as CommandFailure where failure.code == .notFound {
            return nil
        }
    }

    /// Fetches one page of a listing.
    /// - Throws: `CommandFailure` with the code `noQuorum` if a partition is unavailable, unless `acceptsPartialPages`.
    func list(
        _ prefix: String?, cursor: String?, limit: Int = List.keysPerPage, _ options: [(String, String?)] = []
    ) async throws -> (page: KeysDocument, response: ServerResponse) {
        let parameters: [(String, String?)] = [("prefix", prefix), ("limit", String(limit)), ("cursor", cursor)]
        let response: ServerResponse = try await requestPage(parameters + options + [("node", node)])
        let page: KeysDocument = try client.decode(KeysDocument.self, from: response)
        // Nodes of 0.6.0 return a partial page without being asked.
        if !acceptsPartialPages { try Self.requireComplete(page) }
        return (page, response)
    }

    /// Asks for a complete page first, because another endpoint may be able to reach all partitions.
    private func requestPage(_ parameters: [(String, String?)]) async throws(CommandFailure) -> ServerResponse {
        let failure: CommandFailure
        do { return try await client.request(.get, target.pathWithQuery("/keys", parameters)) } catch {
            guard acceptsPartialPages, error.problemCode == "no_partition" else { throw error }
            failure = error
        }
        do {
            return try await client.request(.get, target.pathWithQuery("/keys", parameters + [("partial", "true")]))
        } catch {
            // Nodes of 0.6.0 reject the parameter.
            throw error.problemCode == "unknown_parameter" ? failure : error
        }
    }

    /// Visits the pages of a listing until `body` returns `false`.
    func scan(
        _ prefix: String, after start: String? = nil, limit: Int = List.keysPerPage,
        _ options: [(String, String?)] = [], _ body: (KeysDocument) async throws -> Bool
    ) async throws {
        var cursor: String? = start.map(Self.cursor)
        repeat {
            let page: KeysDocument = try await list(prefix, cursor: cursor, limit: limit, options).page
            guard try await body(page) else { return }
            cursor = page.nextCursor
        } while cursor != nil
    }

    private static func requireComplete(_ page: KeysDocument) throws(CommandFailure) {
        guard !page.incomplete.isEmpty else { return }
        throw CommandFailure(
            .noQuorum,
            "cannot find all keys with the prefix (unavailable partitions: \(page.incomplete.count)); run `kv status` "
                + "for details", isTransient: true)
    }
}
