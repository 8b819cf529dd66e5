internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVOperations
internal import KVProtocols
internal import KVSecurity
internal import KVService
internal import KVSnapshot
internal import NIOCore

/// The endpoints that `kv snapshot` uses.
struct BackupEndpoints {
    let service: KeyService
    let access: AccessControl?

    /// `GET /backup` returns the number of partitions, the cluster level of the data, whether the client may call
    /// `POST /restore/floor`, and the revocations that belong in a snapshot of all keys.
    func describe(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head)
        _ = try parameters(of: request, known: [])
        let map = try await service.backups.clusterMap()
        // During a migration, nodes write the newest formats before the map's level is raised.
        return try JSON.response(
            BackupSupport(
                partitions: map.partitions.count,
                isAvailable: true,
                mayRaiseVersions: service.backups.mayRaiseVersions(request.grant),
                level: max(map.level, ClusterLevel.oldestRunning),
                revoked: request.grant.prefix.isEmpty ? access?.revokedFingerprints : nil))
    }

    /// `GET /backup/page` returns the next page of a partition's point-in-time scan.
    func page(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head)
        let query = try parameters(of: request, known: ["partition", "id", "prefix", "cursor", "pass"])
        let backupRequest = BackupRequest(
            id: UInt64(try query.requiredInteger("id", in: 0...Int.max)), prefix: query.bytes("prefix") ?? [],
            cursor: try query.text("cursor").map(Self.parseCursor),
            pass: try query.integer("pass", in: 0...Int(UInt32.max)).map { UInt32($0) })
        let reply = try await service.backups.page(
            of: try query.requiredInteger("partition", in: 0...Slot.count - 1), backupRequest, as: request.grant,
            lease: request.responseLease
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
            cut: reply.cut, records: reply.records)
        var headers: HTTPFields = [.contentType: "application/octet-stream"]
        if service.isBusy { headers.append(.busy) }
        return Response(status: .ok, headers: headers, body: .inPieces(ByteBuffer(bytes: bytes)))
    }

    /// `POST /backup/cut` takes a cut across the partitions of a backup.
    func cut(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.post)
        switch try await service.backups.cut(backupID(of: request), as: request.grant) {
        case .passed(let cuts):
            let ordered: [String] = cuts.sorted { $0.key < $1.key }.map(\.value.description)
            return try JSON.response(BackupCutDocument(cuts: ordered, unavailable: []))
        case .failed(let unavailable):
            return try JSON.response(BackupCutDocument(cuts: nil, unavailable: unavailable.map { Int($0.rawValue) }))
        }
    }

    /// `GET /backup/scans` keeps the scans of a backup alive, and `DELETE` ends them.
    func scans(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head, .delete)
        let ends: Bool = request.method == .delete
        let urgent: [PartitionID] = try await service.backups.poll(backupID(of: request), ends: ends, as: request.grant)
        return ends
            ? Response(status: .noContent) : try JSON.response(BackupStatus(urgent: urgent.map { Int($0.rawValue) }))
    }

    private func backupID(of request: RequestContext) throws -> BackupID {
        let query: QueryParameters = try parameters(of: request, known: ["id", "prefix"])
        return BackupID(
            number: UInt64(try query.requiredInteger("id", in: 0...Int.max)), prefix: query.bytes("prefix") ?? [])
    }

    /// `POST /restore/floor` sets a lower bound for the ballot counter (the first component) of a partition's future
    /// versions.
    func raiseVersions(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.post)
        let query = try parameters(of: request, known: ["partition", "counter", "prefix", "partitions"])
        let counter = try query.requiredInteger("counter", in: BackupService.versionFloorRange)
        try await service.backups.raiseVersions(
            in: try query.requiredInteger("partition", in: 0...Slot.count - 1), to: counter, as: request.grant)
        return try JSON.response(["counter": counter])
    }

    /// `POST /backup/report` lets a client report the outcome of a snapshot or restore for the audit log. A snapshot
    /// takes many requests to several nodes, so only the client knows its outcome. This handler only validates the
    /// report, which `AuditedRequest` then records.
    func report(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.post)
        let countParameters: [String] = ["keys", "bytes", "written", "present", "deleted", "skipped", "rejected"]
        let query: QueryParameters = try parameters(
            of: request, known: ["action", "outcome", "mode", "prefix", "partitions"] + countParameters)
        for name in countParameters { _ = try query.integer(name, in: 0...Int.max) }
        func choice(_ name: String, _ choices: [String]) throws -> String {
            if let given = try query.text(name), choices.contains(given) { return given }
            throw Problem.badRequest("bad_parameter", "\(name) must be one of \(choices.joined(separator: ", "))")
        }
        let action: String = try choice("action", ["save", "restore"])
        _ = try choice("outcome", ["ok", "failed", "interrupted"])
        if action == "restore" || query.bytes("mode") != nil {
            _ = try choice("mode", ["keep", "overwrite", "replace"])
        }
        guard action == "save" || request.grant.rights >= .write else {
            throw Problem.forbidden("permission denied: reporting a restore requires write permission")
        }
        return Response(status: .noContent)
    }

    private func parameters(of request: RequestContext, known: [String]) throws -> QueryParameters {
        let query = try QueryParameters(request.query, allowed: known + ["node"])
        try query.checkNode(service)
        // In an audit record, the `partitions` parameter precedes the key prefix. Its characters and length are
        // restricted, so that a client cannot use it to forge a prefix or to push the real one out of the record.
        let selection: [UInt8] = query.bytes("partitions") ?? []
        guard selection.count <= 32, selection.allSatisfy("0123456789abcdef,-~".utf8.contains) else {
            throw Problem.badRequest(
                "bad_parameter", "partitions must be a list such as 0-3,7, of at most 32 characters")
        }
        return query
    }

    private static func parseCursor(_ text: String) throws -> BackupCursor {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let scan = Version(parts[0]), let offset = UInt64(parts[1]) else {
            throw Problem.badRequest("bad_cursor", "the cursor is invalid; use the cursor from the previous page")
        }
        return BackupCursor(scan: scan, offset: offset)
    }
}

extension QueryParameters {
    fileprivate func requiredInteger(_ name: String, in range: ClosedRange<Int>) throws(Problem) -> Int {
        if let value = try integer(name, in: range) { return value }
        throw .badRequest("missing_parameter", "the parameter \"\(name)\" is required")
    }
}
