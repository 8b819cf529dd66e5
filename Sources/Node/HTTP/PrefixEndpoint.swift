internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVService

/// `GET /count` and `DELETE /keys`, which count or delete the keys with a prefix. A request with a `cursor` or a
/// `timeout` does a bounded amount of work and returns a cursor for the rest. Any other request runs to its end.
struct PrefixEndpoint {
    /// The cursor before the first key: a NUL, which no key contains. It is not the empty string, because many clients
    /// would mistake an empty cursor for the end of the keys.
    private static let startCursor = Base64.encodeURLSafe([0])
    /// The second byte of a cursor that holds a partition. It differs from every `PrefixPass`.
    private static let partitionTag: UInt8 = 3
    private static let commonParameters = ["prefix", "cursor", "timeout", "node"]

    let service: KeyService

    func count(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head)
        return try await run(
            .count, try QueryParameters(request.query, allowed: Self.commonParameters + ["start", "end"]), request)
    }

    func delete(_ request: RequestContext) async throws -> Response {
        let query = try QueryParameters(request.query, allowed: Self.commonParameters + ["all", "dry_run"])
        // An empty `all=` does not count as true. If both `all=` and `prefix=` came from unset shell variables, the
        // request would otherwise delete every key.
        let allowsAll = try query.boolean("all") == true && query.bytes("all") != []
        guard allowsAll || query.bytes("prefix")?.isEmpty == false else {
            throw Problem.badRequest(
                "missing_parameter", "the prefix is missing or empty; to delete every key, add all=true")
        }
        return try await run(try query.boolean("dry_run") == true ? .dryRun : .delete, query, request)
    }

    private func run(
        _ action: KeyService.PrefixAction, _ query: QueryParameters, _ request: RequestContext
    ) async throws -> Response {
        try query.checkNode(service)
        // An empty cursor also asks for pages: it is how a client's loop starts.
        guard query.bytes("cursor") == nil, query.bytes("timeout") == nil else {
            return try await page(action, query, request, at: query.bytes("cursor") ?? []).response
        }
        return try await PrefixPage.runToEnd(request, deletes: action == .delete) { cursor in
            try await page(action, query, request, at: Array(cursor.utf8))
        }.response
    }

    private func page(
        _ action: KeyService.PrefixAction, _ query: QueryParameters, _ request: RequestContext, at cursor: [UInt8]
    ) async throws -> PrefixPage {
        let start: PrefixProgress = try Self.decodeCursor(cursor)
        // No key follows this cursor. With it, the CLI announces a new delete that it then makes key by key.
        if start.after == .last { request.audit?.hasCursor = false }
        do {
            let (progress, failure) = try await service.countOrDelete(
                query.bytes("prefix") ?? [], range: try KeysEndpoint.range(query), after: start.after, pass: start.pass,
                partition: start.partition, action, timeout: try query.timeout(), as: request.grant)
            if let failure {
                var problem = StatusMapping.problem(ofPrefixOperation: failure)
                if progress.count > 0 { problem.progress = PrefixPage(count: progress.count, nextCursor: nil) }
                throw problem
            }
            let next = progress.isComplete ? nil : String(decoding: Self.encodeCursor(progress), as: UTF8.self)
            return PrefixPage(count: progress.count, nextCursor: next)
        } catch let error as ServiceError {
            var problem = Problem(error)
            if action != .count { problem.outcome = .notApplied }
            throw problem
        }
    }

    /// Encodes the last processed key as a cursor. If the delete takes two passes (see `PrefixPass`), a NUL and the
    /// number of the pass precede the key. In a count by partitions, a NUL, `partitionTag` and the partition (u16,
    /// big-endian) precede it.
    private static func encodeCursor(_ progress: PrefixProgress) -> [UInt8] {
        var bytes: [UInt8] = progress.pass == .single ? [] : [0, progress.pass.rawValue]
        if let partition = progress.partition {
            bytes = [0, partitionTag, UInt8(truncatingIfNeeded: partition >> 8), UInt8(truncatingIfNeeded: partition)]
        }
        bytes += progress.after?.bytes ?? []
        return bytes.isEmpty ? startCursor : Base64.encodeURLSafe(bytes)
    }

    private static func decodeCursor(_ cursor: [UInt8]) throws -> PrefixProgress {
        guard cursor != startCursor else { return PrefixProgress() }
        guard let bytes = Base64.decodeURLSafe(cursor), bytes.count >= 2, bytes[0] == 0
        else { return PrefixProgress(after: try KeysEndpoint.key(ofCursor: cursor)) }
        func key(at offset: Int) throws(Problem) -> Key? {
            guard bytes.count > offset else { return nil }
            do { return try Key(validating: Array(bytes[offset...])) } catch { throw KeysEndpoint.badCursor }
        }
        if bytes[1] == partitionTag, bytes.count >= 4 {
            return PrefixProgress(after: try key(at: 4), partition: Int(bytes[2]) << 8 | Int(bytes[3]))
        }
        guard let pass = PrefixPass(rawValue: bytes[1]), pass != .single else { throw KeysEndpoint.badCursor }
        return PrefixProgress(after: try key(at: 2), pass: pass)
    }
}
