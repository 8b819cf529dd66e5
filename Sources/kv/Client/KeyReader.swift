import KVClient
import KVDocuments
import KVHTTP

/// Reads keys and listings for a command.
struct KeyReader: Sendable {
    let client: CommandClient
    let target: TargetOptions
    let node: String?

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

    /// Fetches one page of a listing. The page lacks the keys of any unavailable partitions.
    func list(
        _ prefix: String?, cursor: String?, limit: Int = List.keysPerPage, _ options: [(String, String?)] = []
    ) async throws -> (page: KeysDocument, response: ServerResponse) {
        let parameters: [(String, String?)] = [("prefix", prefix), ("limit", String(limit)), ("cursor", cursor)]
        let response: ServerResponse = try await client.request(
            .get, target.pathWithQuery("/keys", parameters + options + [("node", node)]))
        return (try client.decode(KeysDocument.self, from: response), response)
    }

    /// Visits the pages of a listing until `body` returns `false`.
    /// - Throws: `CommandFailure` with the code `noQuorum` after it has visited an incomplete page.
    func scan(
        _ prefix: String, after start: String? = nil, limit: Int = List.keysPerPage,
        _ options: [(String, String?)] = [], _ body: (KeysDocument) async throws -> Bool
    ) async throws {
        var cursor: String? = start.map(Self.cursor)
        repeat {
            let page: KeysDocument = try await list(prefix, cursor: cursor, limit: limit, options).page
            guard try await body(page) else { return }
            try Self.requireComplete(page)
            cursor = page.nextCursor
        } while cursor != nil
    }

    static func requireComplete(_ page: KeysDocument) throws(CommandFailure) {
        guard !page.incomplete.isEmpty else { return }
        throw CommandFailure(
            .noQuorum,
            "cannot find all keys with the prefix (unavailable partitions: \(page.incomplete.count)); run `kv status` "
                + "for details", isTransient: true)
    }
}
