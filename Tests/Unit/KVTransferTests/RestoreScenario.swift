import KVProtocols

@testable import KVTransfer

/// The clusters and options of one restore, and the model of what it must do.
struct RestoreScenario {
    enum Defect { case truncated, corrupt }

    /// What a restore promises. The keys omit Redis's deduplication record.
    struct Promise {
        var code: TransferError.Code?
        /// `nil` if the restore must change nothing at all.
        var values: [String: Value]?
        var changedKeys: Set<String> = []
        var tokens: TokenLedger?
    }

    static let plainKeys: [String] = ["a/1", "a/2", "a/3", "b/1", "b/2"]
    static let (root, page, string, deduplication) = ("{r}!root", "{r}!p/1", "{r}0/s", "{r}!d/1")
    static let (admin, leaked, added, foreign) = (
        token("1", "admin"), token("2", "write"), token("3", "read"), token("4", "admin")
    )

    var source: ClusterState
    var target: ClusterState
    let saver: FakeCluster.Caller
    let restorer: FakeCluster.Caller
    let savedPrefix: String?
    var mode: RestoreMode
    var prefix: String?
    var key: String?
    var partition: Int?
    let isPipe: Bool
    let defect: Defect?

    init(_ random: inout SplitMix64) {
        func pick<Choice>(_ choices: Choice...) -> Choice { choices[Int(random.below(UInt64(choices.count)))] }
        func value(for key: String) -> Value? {
            guard key.contains("!") else {
                let expiry: UInt64 = pick(0, 0, 0, Value.future, Value.future + 1, Value.past)
                return pick(true, true, false) ? Value(bytes: pick([1], [2], [], [3, 3, 3]), expiresAt: expiry) : nil
            }
            return pick(true, true, false) ? Value(bytes: [0xFF] + "kvredis".utf8 + [pick(1, 2)]) : nil
        }
        let keys: [String] = Self.plainKeys + pick([], [Self.root, Self.page, Self.string, Self.deduplication])
        source = ClusterState(id: "1", partitions: pick(1, 3), counter: pick(5, 30_000_000_000_000))
        source.level = pick(ClusterLevel.oldestRunning, ClusterLevel.cuts)
        for key in keys { source.write(key, value(for: key)) }
        target = pick(source, ClusterState(id: "2", partitions: pick(1, 2), counter: 1))
        target.level = pick(ClusterLevel.oldestRunning, ClusterLevel.cuts, ClusterLevel.cuts)
        let changes: Int = pick(0, 0, 1, 2, 4)
        for key in keys {
            let saved: Value? = source.values[key]
            if pick(true, false) { target.write(key, nil) } else if target.id != source.id { target.write(key, saved) }
            if pick(0, 1, 2, 3, 4, 5) < changes { target.write(key, value(for: key)) }
        }
        if keys == Self.plainKeys { target.maximumValueBytes = pick(100, 100, 100, 2) }
        let isSecure: Bool = pick(true, false)
        if isSecure {
            source.tokens = TokenLedger(tokens: [Self.admin, Self.added], revoked: pick([], [Self.leaked.fingerprint]))
            target.tokens = pick(
                source.tokens, TokenLedger(tokens: [Self.admin, Self.leaked]), TokenLedger(tokens: [Self.foreign]))
        }
        (saver, restorer) =
            isSecure ? (pick(.admin, .read), pick(.admin, .admin, .admin, .write, .tenant)) : (.admin, .admin)
        savedPrefix = pick(nil, nil, nil, nil, "a/")
        mode = pick(.strict, .strict, .keep, .overwrite, .replace)
        switch pick(0, 0, 0, 0, 1, 1, 2, 3) {
        case 1: prefix = savedPrefix == nil ? pick("a/", "{r}", "{r}0/") : pick("a", "a/1")
        case 2: key = "a/1"
        case 3: partition = pick(0, target.counters.count - 1)
        default: break
        }
        isPipe = pick(true, false)
        defect = pick(nil, nil, nil, nil, nil, nil, nil, nil, .truncated, .corrupt)
    }

    private static func token(_ digit: String, _ rights: String) -> TokenLedger.Token {
        TokenLedger.Token(name: "t\(digit)", sha256: String(repeating: digit, count: 64), rights: rights, prefix: "")
    }

    var effectiveMode: RestoreMode { mode == .strict && partition != nil ? .keep : mode }

    /// The tokens that the snapshot must have.
    var savedTokens: TokenLedger? {
        guard savedPrefix == nil, let tokens = source.tokens else { return nil }
        return saver == .admin ? tokens : tokens.revoked.isEmpty ? nil : TokenLedger(revoked: tokens.revoked)
    }

    private func isInScope(_ name: String) -> Bool {
        name != Self.deduplication && name.hasPrefix(savedPrefix ?? "") && name.hasPrefix(prefix ?? "")
            && name == key ?? name && target.partition(of: name) == partition ?? target.partition(of: name)
    }

    var promise: Promise {
        let mode: RestoreMode = effectiveMode
        var saved: [String: Value] = source.values.filter { isInScope($0.key) }
        let stored: [String: Value] = target.values.filter { isInScope($0.key) }
        var promise = Promise()
        guard defect == nil, restorer != .tenant else { return Promise(code: .error) }
        guard key == nil || !saved.isEmpty else { return Promise(code: .notFound) }
        if mode == .strict, stored.contains(where: { saved[$0] != $1 }) { return Promise(code: .preconditionFailed) }
        if breaksRedis(saved, stored) {
            guard mode == .keep, partition != nil else { return Promise(code: .error) }
            (saved, promise.code) = (saved.filter { !$0.key.hasPrefix("{") }, .error)
        }
        promise.tokens = target.tokens
        if prefix == nil, key == nil, partition == nil, let ledger = savedTokens, let current = target.tokens {
            guard restorer == .admin || Set(ledger.revoked).isSubset(of: current.revoked) else {
                return Promise(code: .error)
            }
            let isOwn: Bool = restorer == .admin && current.tokens.contains(Self.admin)
            promise.tokens = current.merging(isOwn ? ledger : TokenLedger(revoked: ledger.revoked))
        }
        var values: [String: Value] = target.values.filter { $0.key != Self.deduplication }
        for (name, value) in saved where stored[name] != value || target.id != source.id {
            if mode == .keep, stored[name] ?? value != value {
                if partition == nil { promise.code = promise.code ?? .preconditionFailed }
            } else if value.bytes.count > target.maximumValueBytes {
                guard mode == .keep || mode == .overwrite else { return Promise(code: .error) }
                promise.code = .error
            } else {
                values[name] = value
                promise.changedKeys.insert(name)
            }
        }
        for name in stored.keys where mode == .replace && saved[name] == nil {
            values[name] = nil
            promise.changedKeys.insert(name)
        }
        promise.values = values
        return promise
    }

    /// Whether the restore would mix records of a Redis database that depend on each other.
    private func breaksRedis(_ saved: [String: Value], _ stored: [String: Value]) -> Bool {
        guard prefix != "{r}0/" else {
            return target.values[Self.root] != nil && !(saved.isEmpty && (stored.isEmpty || mode != .replace))
        }
        let savedNames: [String] = source.values.keys.filter { $0.hasPrefix("{") }
        guard mode != .replace, isInScope(Self.root), !savedNames.isEmpty,
            savedNames != [Self.string] || stored[Self.root] != nil
        else { return false }
        func differs(_ name: String) -> Bool { stored[name] != nil && stored[name] != saved[name] }
        return differs(Self.root) || differs(Self.page) || differs(Self.string) && stored[Self.root] != saved[Self.root]
    }
}
