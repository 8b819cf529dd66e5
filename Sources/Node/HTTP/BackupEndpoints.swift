internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVOperations
internal import KVProtocols
internal import KVService
internal import KVSnapshot
internal import NIOCore

/// The endpoints that `kv snapshot` uses.
struct BackupEndpoints {
    let service: KeyService

    /// `GET /backup`
    func describe(_ request: RequestContext) async throws -> Response {
        try request.allow(.get, .head)
        _ = try parameters(of: request, known: [])
        let map = try await service.backups.map()
        return try JSON.response(
            BackupSupport(
                partitions: map.partitions.count,
                isAvailable: map.level >= ClusterLevel.backups,
                mayRaiseVersions: service.backups.mayRaiseVersions(request.grant), level: map.level))
    }

    /// `GET /backup/page`
    func page(_ request: RequestContext) async throws -> Response {
        try request.allow(.get, .head)
        let query = try parameters(of: request, known: ["partition", "id", "prefix", "cursor"])
        let wanted = BackupRequest(
            id: UInt64(try query.required("id", in: 0...Int.max)), prefix: query.bytes("prefix") ?? [],
            cursor: try query.text("cursor").map(Self.cursor))
        let reply = try await service.backups.page(
            of: try query.required("partition", in: 0...Slot.count - 1), wanted, as: request.grant, lease: request.lease
        )
        let state: BackupPage.State =
            switch reply.state {
            case .scanning, .scanned: .more
            case .complete: .complete
            case .overflowed: .overflowed
            case .lost, .waiting, .notLeader, .busy: .lost
            }
        let bytes = try BackupPage.encode(
            state, cursor: reply.next.map { "\($0.scan)-\($0.offset)" }, counter: reply.next?.scan.ballot.counter,
            records: reply.records)
        return Response(
            status: .ok, headers: [.contentType: "application/octet-stream"],
            body: .inPieces(ByteBuffer(bytes: bytes)))
    }

    /// `POST /restore/floor`
    func raiseVersions(_ request: RequestContext) async throws -> Response {
        try request.allow(.post)
        let query = try parameters(of: request, known: ["partition", "counter"])
        let counter = try query.required("counter", in: BackupService.floors)
        try await service.backups.raiseVersions(
            in: try query.required("partition", in: 0...Slot.count - 1), to: counter, as: request.grant)
        return try JSON.response(["counter": counter])
    }

    private func parameters(of request: RequestContext, known: [String]) throws -> QueryParameters {
        let query = try QueryParameters(request.query, known: known + ["node"])
        try query.checkNode(service)
        return query
    }

    private static func cursor(_ text: String) throws -> BackupCursor {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let scan = Version(parts[0]), let offset = UInt64(parts[1]) else {
            throw Problem.badRequest("bad_cursor", "the cursor is invalid; use the cursor from the previous page")
        }
        return BackupCursor(scan: scan, offset: offset)
    }
}

extension QueryParameters {
    fileprivate func required(_ name: String, in range: ClosedRange<Int>) throws(Problem) -> Int {
        if let value = try integer(name, in: range) { return value }
        throw .badRequest("missing_parameter", "the parameter \"\(name)\" is required")
    }
}
