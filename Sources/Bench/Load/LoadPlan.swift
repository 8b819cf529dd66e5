/// The parameters of a load test.
package struct LoadPlan: Sendable {
    /// The address of every server. Connections are spread over all servers.
    package var endpoints: [LoadEndpoint] = []
    package var target = LoadTarget.kv
    package var mix = LoadMix.presets[0]
    package var connectionCount = 64
    package var threadCount = 1
    package var recordCount = 100_000
    package var valueBytes = 100
    /// Values to write instead of those of `valueBytes`. Only the target `kv` supports them.
    package var values: LoadRecordValues?
    /// The number of records that earlier runs have inserted. This run's inserts follow them, so their keys are new.
    package var earlierInsertCount = 0
    /// The total number of operations per second, sent on a fixed schedule (open loop). `nil` for a closed loop, in
    /// which each connection sends its next request when it receives a response.
    package var rate: Int?
    package var warmUpSeconds = 3
    package var measurementSeconds = 10
    package var timeoutSeconds = 20
    /// Whether to write all records before the warm-up.
    package var preloadsRecords = true
    /// Whether the content of every response is checked during the measurement. Loading and warm-up always check it.
    package var checksContent = false
    package var seed: UInt64 = 1
    package var prefix = "bench/"

    package init() {}

    /// The key of a record, for callers that write the initial records themselves.
    package func key(_ recordNumber: Int) -> String {
        String(decoding: LoadKeys(prefix: prefix).key(recordNumber), as: UTF8.self)
    }

    /// The validation errors that prevent this plan from running.
    package var problems: [String] {
        var problems: [String] = []
        func require(_ condition: Bool, _ problem: String) { if !condition { problems.append(problem) } }
        require(!endpoints.isEmpty, "specify at least one server")
        require(1...16_384 ~= connectionCount, "connections must be 1 to 16384")
        require(1...64 ~= threadCount, "threads must be 1 to 64")
        require(
            // Divide instead of multiplying, because the product of numbers from the command line could overflow.
            connectionCount / max(1, threadCount) >= endpoints.count,
            "connections must be at least threads times servers, so that every server gets load")
        require(1...100_000_000 ~= recordCount, "records must be 1 to 100000000")
        require(1...(4 << 20) ~= valueBytes, "value bytes must be 1 to 4194304")
        require(rate.map { 1...10_000_000 ~= $0 } ?? true, "rate must be 1 to 10000000 operations per second")
        require(0...3_600 ~= warmUpSeconds, "warm-up must be 0 to 3600 seconds")
        require(1...86_400 ~= measurementSeconds, "seconds must be 1 to 86400")
        require(1...600 ~= timeoutSeconds, "timeout must be 1 to 600 seconds")
        require(mix.percentages.values.reduce(0, +) == 100, "the percentages of a mix must add up to 100")
        require(
            !prefix.isEmpty && prefix.utf8.count <= 64
                && prefix.utf8.allSatisfy { 0x61...0x7A ~= $0 || 0x30...0x39 ~= $0 || [0x2D, 0x2F, 0x2E].contains($0) },
            "the key prefix must be 1 to 64 characters of a-z, 0-9, '-', '.', '/'")
        for operation in LoadOperation.allCases where mix.operations.contains(operation) {
            require(target.operations.contains(operation), "\(target.rawValue) does not support \(operation.rawValue)")
        }
        return problems
    }
}

/// The kind of server under test, which determines the protocol.
package enum LoadTarget: String, CaseIterable, Sendable {
    /// kvstore, over HTTP.
    case kv
    /// etcd 3.4 or newer, over its JSON gateway.
    case etcd
    /// A Redis cluster, over RESP. Every connection requests only keys that its server holds.
    case redis

    var operations: Set<LoadOperation> {
        switch self {
        case .kv: Set(LoadOperation.allCases)
        // etcd has no counters.
        case .etcd: Set(LoadOperation.allCases).subtracting([.increment])
        // Redis cannot scan keys in order, and needs several commands for a conditional write.
        case .redis: [.read, .update, .insert]
        }
    }

    /// The durability and consistency guarantees of a server with default settings, as text for the report.
    package var guarantees: String {
        switch self {
        case .kv: "a write is acknowledged after a quorum has synced it to disk; reads are linearizable"
        case .etcd: "a write is acknowledged after a quorum has synced it to disk; reads are linearizable"
        case .redis: "a write is acknowledged before it is replicated or synced to disk; reads query only one node"
        }
    }
}

/// Where a server listens.
package struct LoadEndpoint: Sendable, Hashable, CustomStringConvertible {
    package var host: String
    package var port: Int

    package init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// Parses `host:port`, optionally with a leading `http://` and a trailing `/`; `nil` for any other text.
    package init?(_ text: String) {
        var remaining = text[...]
        if remaining.hasPrefix("http://") { remaining = remaining.dropFirst(7) }
        if remaining.hasSuffix("/") { remaining = remaining.dropLast() }
        guard let colon = remaining.lastIndex(of: ":"), let port = UInt16(remaining[remaining.index(after: colon)...]),
            port > 0
        else { return nil }
        var host = remaining[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        guard !host.isEmpty, host.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F && $0 != 0x2F }) else { return nil }
        self.init(host: String(host), port: Int(port))
    }

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}
