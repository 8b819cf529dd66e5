import KVProtocols
import KVReplication

/// The combined result of all checkers on a history of many keys: the version chain of every key, and the full search
/// for keys with few enough calls.
public struct HistoryCheck: Sendable {
    public private(set) var violations: [Violation] = []
    public private(set) var keys = 0
    /// The number of keys that got the full search, and the number of those whose search was abandoned.
    public private(set) var searched = 0
    public private(set) var undecided = 0

    /// - Parameters:
    ///   - history: calls in any order; those without a key are skipped.
    ///   - searchLimit: keys with more calls are checked by their versions only.
    public init(_ history: [Call], searchLimit: Int = 200) {
        var byKey: [Key: [Call]] = [:]
        violations += TransactionChecker(history).violations
        for call in history.flatMap(\.parts) {
            if let key = call.operation.key { byKey[key, default: []].append(call) }
        }
        for key in byKey.keys.sorted() {
            keys += 1
            check(key, byKey[key] ?? [], searchLimit: searchLimit)
        }
    }

    private mutating func check(_ key: Key, _ calls: [Call], searchLimit: Int) {
        for text in VersionChainChecker(calls).violations {
            violations.append(Violation(.versions, "\(key): \(text)"))
        }
        guard calls.count <= searchLimit else { return }
        searched += 1
        var checker = LinearizabilityChecker(calls)
        checker.limit = 100_000
        switch checker.check() {
        case .linearizable: break
        case .undecided: undecided += 1
        case .violated:
            let lines = calls.map(\.description).joined(separator: "\n  ")
            violations.append(Violation(.linearizability, "the history of \(key) has no linear order:\n  \(lines)"))
        }
    }
}

extension Call: CustomStringConvertible {
    /// The ID, the start and end in milliseconds, the operation and the response.
    public var description: String {
        let end = returned.map { "\($0 / 1_000)" } ?? "…"
        return
            "#\(id) \(invoked / 1_000)–\(end) \(TraceFormat.text(operation)): \(outcome.map(TraceFormat.text) ?? "no response")"
    }
}
