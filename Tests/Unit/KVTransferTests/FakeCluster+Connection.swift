import Foundation
import KVClient
import KVDocuments
import KVProtocols
import KVSnapshot
import NIOHTTP1

extension FakeCluster: StoreConnection {
    private static let recordsPerPage = 3
    /// No value changes during a save, so all cuts can be equal.
    private static let cut = Version("1.1.1")!
    private static let unsupported = StoreError(.invalid, "the fake cluster does not support this call")

    var timeout: Duration { .seconds(10) }

    func with(timeout: Duration) -> Self { self }

    func get(_ key: String) throws(StoreError) -> Entry? {
        try perform("get", key, isWrite: false) { $0.state.entry(key) }
    }

    func batch(_ operations: [BatchOperation]) throws(StoreError) -> [BatchResult] {
        guard operations.allSatisfy({ $0 == .get($0.key) }) else { throw Self.unsupported }
        return try perform("batch", operations.first?.key ?? "", isWrite: false) { run in
            operations.map { BatchResult(entry: run.state.entry($0.key)) }
        }
    }

    func put(_ key: String, _ bytes: [UInt8], _ lifetime: Lifetime, _ condition: StoreClient.Condition)
        throws(StoreError) -> Version
    {
        var value = Value(bytes: bytes)
        if case .until(let time) = lifetime {
            value.expiresAt = time
        } else if lifetime != .unlimited {
            throw Self.unsupported
        }
        let isProbe: Bool = if case .ifVersion(let version) = condition { version.sequence == .max } else { false }
        return try perform(isProbe ? "probe" : "put", key, isWrite: true) { [value] run throws(StoreError) in
            guard bytes.count <= run.state.maximumValueBytes else {
                throw StoreError(.invalid, "the value is too long")
            }
            try run.write(key, value, condition)
            return run.state.records[key]!.version
        }
    }

    func delete(_ key: String, _ condition: StoreClient.Condition) throws(StoreError) {
        try perform("delete", key, isWrite: true) { run throws(StoreError) in try run.write(key, nil, condition) }
    }

    func send(_ request: APIRequest) throws(StoreError) -> ServerResponse {
        let url = URLComponents(string: request.target)!
        guard url.path != "/batch" else { return try writeBatch(request.body!) }
        let query = Dictionary(uniqueKeysWithValues: (url.queryItems ?? []).map { ($0.name, $0.value ?? "") })
        let body: [UInt8] = try perform(url.path, query["partition"] ?? "", isWrite: request.isWrite) {
            run throws(StoreError) in
            do { return try self.respond(to: url.path, query, request.body ?? [], &run) } catch {
                throw error as? StoreError ?? StoreError(.invalid, "\(error)")
            }
        }
        return ServerResponse(status: 200, body: body, headers: [:])
    }

    /// Each write is a step of its own. For some keys, an unknown outcome loses the results of the whole batch.
    private func writeBatch(_ body: [UInt8]) throws(StoreError) -> ServerResponse {
        guard state.level >= ClusterLevel.cuts else { throw StoreError(.invalid, "unknown field") }
        let request = try! JSONSerialization.jsonObject(with: Data(body)) as! [String: [[String: Any]]]
        let writes: [(key: String, value: [UInt8]?, fields: [String: Any])] = request["operations"]!.map { fields in
            let value: Data? = (fields["value"] as? String).map {
                fields["encoding"] == nil ? Data($0.utf8) : Data(base64Encoded: $0)!
            }
            return (fields["key"] as! String, value.map { Array($0) }, fields)
        }
        guard writes.allSatisfy({ $0.value?.count ?? 0 <= state.maximumValueBytes }) else {
            throw StoreError(.invalid, "a value is too long")
        }
        var (results, lost): ([[String: Any]], StoreError?) = ([], nil)
        for (key, value, fields) in writes {
            let condition: StoreClient.Condition =
                (fields["if_version"] as? String).map { .ifVersion(Version($0)!) }
                ?? (fields["if_absent"] == nil ? .always : .ifAbsent)
            let lifetime: Lifetime = .until(UInt64(fields["expires_at"] as? Int ?? 0))
            do throws(StoreError) {
                if let value { _ = try put(key, value, lifetime, condition) } else { try delete(key, condition) }
                results.append(["key": key, "status": 200])
            } catch {
                if error.isCancelled { throw .cancellation(isWrite: true, isSent: true) }
                if error.kind == .outcomeUnknown, key.utf8.last! % 2 == 0 { lost = error }
                let (status, code): (Int, String) =
                    switch error.kind {
                    case .conflict: (412, "condition_failed")
                    case .refused: (403, "forbidden")
                    default: (503, "no_quorum")
                    }
                results.append([
                    "key": key, "status": status, "code": code, "type": "urn:kv:problem:\(code)",
                    "detail": error.message, "outcome": error.mayHaveHappened ? "unknown" : "not_applied",
                ])
            }
        }
        if let lost { throw lost }
        let response: Data = try! JSONSerialization.data(withJSONObject: ["results": results])
        return ServerResponse(status: 200, body: Array(response), headers: [:])
    }

    private func respond(to path: String, _ query: [String: String], _ body: [UInt8], _ run: inout Run) throws
        -> [UInt8]
    {
        func json(_ document: some Encodable) throws -> [UInt8] { Array(try JSONEncoder().encode(document)) }
        let mayRaise: Bool = caller == .admin || caller == .write
        guard caller == .admin || !path.hasPrefix("/tokens"), mayRaise || path != "/restore/floor" else {
            throw StoreError(.refused, "permission denied", code: "forbidden")
        }
        switch path {
        case "/health": return try json(["cluster": "test", "cluster_id": run.state.id])
        case "/whoami":
            return try json(
                PermissionsDocument(
                    name: run.state.tokens == nil ? "" : "caller", rights: caller.rawValue, prefix: ""))
        case "/backup":
            return try json(
                BackupSupport(
                    partitions: run.state.counters.count, isAvailable: true, mayRaiseVersions: mayRaise,
                    level: Int(run.state.level), revoked: run.state.tokens?.revoked))
        case "/backup/page": return try Self.page(query, &run)
        case "/backup/scans": return try json(BackupStatus(urgent: []))
        case "/backup/cut":
            return try json(
                BackupCutDocument(cuts: run.state.counters.map { _ in Self.cut.description }, unavailable: []))
        case "/backup/report":
            run.report = query
            return []
        case "/restore/floor":
            let (partition, counter) = (Int(query["partition"]!)!, UInt64(query["counter"]!)!)
            run.state.counters[partition] = max(run.state.counters[partition], counter)
            return try json(["counter": counter])
        case "/tokens/backup": return try json(run.state.tokens)
        case "/tokens/restore":
            run.state.tokens = run.state.tokens?.merging(try JSONDecoder().decode(TokenLedger.self, from: Data(body)))
            fallthrough
        case "/tokens": return try json(TokensDocument(tokens: [], lagging: []))
        default: throw Self.unsupported
        }
    }

    /// Pages include expired keys, as those of a node do until it deletes them.
    private static func page(_ query: [String: String], _ run: inout Run) throws -> [UInt8] {
        let (partition, scan) = (Int(query["partition"]!)!, "\(query["id"]!) \(query["partition"]!)")
        if query["cursor"] == nil { run.scans.insert(scan) }
        guard run.scans.contains(scan) else {
            return try BackupPage.encode(.lost, cursor: nil, counter: nil, records: [])
        }
        let keys: [String] = run.state.records.keys.sorted().filter {
            run.state.partition(of: $0) == partition && $0.hasPrefix(query["prefix"] ?? "")
                && $0 > query["cursor"] ?? ""
        }
        let records: [KeyRecord] = try keys.prefix(recordsPerPage).map {
            let (key, stored) = (try Key($0), run.state.records[$0]!)
            return KeyRecord(
                key: key,
                record: Record(
                    key: key, version: stored.version, value: stored.value.bytes, expiresAt: stored.value.expiresAt))
        }
        return try BackupPage.encode(
            keys.count > recordsPerPage ? .more : .complete, cursor: keys.prefix(recordsPerPage).last ?? "~",
            counter: run.state.counters[partition], cut: cut, records: records)
    }

    func increment(_ key: String, by amount: Int64, ttl: Duration?) throws(StoreError) -> Int64 {
        throw Self.unsupported
    }
    func ttl(_ key: String) throws(StoreError) -> Expiry? { throw Self.unsupported }
    func setTTL(_ key: String, _ ttl: Duration?, _ condition: StoreClient.Condition) throws(StoreError) -> Expiry? {
        throw Self.unsupported
    }
    func transaction(if comparisons: [KVClient.Comparison], then: [BatchOperation], else otherwise: [BatchOperation])
        throws(StoreError) -> TransactionResult
    { throw Self.unsupported }
    func sendSessionSteps(_ steps: [SessionStep], ttl: Duration, within timeout: Duration) throws(StoreError)
        -> [SessionStep.Result]
    { throw Self.unsupported }
    func page(of listing: ListingRequest, after cursor: String) throws(StoreError) -> ListingPage {
        throw Self.unsupported
    }
    func countOrDelete(_ keys: KeySelection, deletes: Bool, total: inout Int) throws(StoreError) {
        throw Self.unsupported
    }
    func watch(_ target: WatchTarget, after position: String?, _ retryBudget: RetryBudget) throws(StoreError)
        -> any WatchSource
    { throw Self.unsupported }
}

extension ClusterState {
    fileprivate func entry(_ key: String) -> Entry? {
        live(key).map {
            Entry(
                key: key, value: $0.value.bytes, version: $0.version,
                expiresAt: $0.value.expiresAt == 0 ? nil : $0.value.expiresAt)
        }
    }
}

extension FakeCluster.Run {
    fileprivate mutating func write(_ key: String, _ value: Value?, _ condition: StoreClient.Condition)
        throws(StoreError)
    {
        let current: Version? = state.live(key)?.version
        guard condition == .always || condition == current.map({ .ifVersion($0) }) ?? .ifAbsent else {
            throw StoreError(.conflict, "the condition failed", version: current)
        }
        writes.append((key, state))
        state.write(key, value)
    }
}
