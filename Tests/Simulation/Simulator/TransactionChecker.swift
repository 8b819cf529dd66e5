import KVProtocols
import KVReplication

extension Call {
    /// The call itself, or for a transaction, calls on single keys with the same times. Whatever the transaction's
    /// outcome, it may have examined all its keys, and a key that had expired at that moment is gone from then on. Each
    /// key therefore also gets a read without a response.
    var parts: [Call] {
        guard case .transaction(let transaction) = operation else { return [self] }
        var parts: [(Operation, Outcome?)]
        switch outcome {
        case .transacted(let holds, let outcomes):
            parts = Array(zip(holds ? transaction.then : transaction.otherwise, outcomes.map { Optional($0) }))
        case nil, .unknown, .rejected:
            parts = (transaction.then + transaction.otherwise).filter(\.isWrite).map { ($0, outcome) }
        default: parts = []
        }
        parts += transaction.keys.map { (.get($0), nil) }
        return parts.map { operation, outcome in
            var call = self
            call.operation = operation
            call.outcome = outcome
            return call
        }
    }
}

/// Checks that transactions are atomic. A partition's versions have the same order as its changes, so a call that reads
/// several keys atomically must see everything that was written before the newest of their versions.
struct TransactionChecker {
    private(set) var violations: [Violation] = []

    init(_ history: [Call]) {
        guard history.contains(where: { if case .transaction = $0.operation { true } else { false } }) else { return }
        lookForHalves(history)
        // The writes of each key: the version, and the position in the order, which is the transaction's first version.
        var writes: [Key: [(version: Version, place: Version, id: UInt64)]] = [:]
        for call in history {
            let written = call.parts.compactMap { part -> (Key, Version)? in
                guard case .written(let version, _, _, _) = part.outcome, let key = part.operation.key else {
                    return nil
                }
                return (key, version)
            }
            guard let place = written.map(\.1).min() else { continue }
            for (key, version) in written { writes[key, default: []].append((version, place, call.id)) }
        }
        for call in history {
            guard case .transaction = call.operation, case .transacted = call.outcome else { continue }
            let shown = call.parts.compactMap { part -> (Key, Version)? in
                guard case .value(let record) = part.outcome, let key = part.operation.key else { return nil }
                return (key, record.version)
            }
            guard let newest = shown.map(\.1).max() else { continue }
            for (key, version) in shown {
                for write in writes[key] ?? []
                where write.version > version && write.place <= newest && write.id != call.id {
                    violations.append(
                        Violation(
                            .linearizability,
                            "#\(call.id) saw \(key) @\(version) and something @\(newest), but not #\(write.id), which "
                                + "wrote \(key) @\(write.version) before"))
                }
            }
        }
    }

    /// A call that sees one write of a transaction must see its other writes, or later ones. This also holds for
    /// transactions without a response, because the values that they write are unique.
    private mutating func lookForHalves(_ history: [Call]) {
        var writers: [[UInt8]: Call] = [:]
        for call in history {
            for part in call.parts {
                if case .put(_, let value, _, _) = part.operation { writers[value] = call }
            }
        }
        let views = history.filter { if case .transacted = $0.outcome { true } else { false } }.map { call in
            (
                id: call.id,
                shown: Dictionary(
                    call.parts.compactMap { part -> (Key, Record)? in
                        guard case .value(let record) = part.outcome, let key = part.operation.key else { return nil }
                        return (key, record)
                    }
                ) { first, _ in first }
            )
        }
        for (id, shown) in views where shown.count > 1 {
            for (key, record) in shown {
                guard let value = record.value, let writer = writers[value],
                    case .transaction(let transaction) = writer.operation
                else { continue }
                for case .put(let other, let wanted, _, _) in transaction.then where other != key {
                    guard let seen = shown[other], let found = seen.value, found != wanted else { continue }
                    if let before = writers[found], let returned = before.returned, !before.isOpen,
                        returned < writer.invoked,
                        !Self.mayBeNewSum(seen, of: other, renewedBy: before, since: writer.invoked, in: history)
                    {
                        report(id, writer, key, other, "which is older")
                    } else if views.contains(where: { view in
                        // In that view, the other key was already at least as new, and this transaction had not
                        // happened.
                        guard let then = view.shown[key], let there = view.shown[other] else { return false }
                        return then.version < record.version && then.value != value && there.version >= seen.version
                    }) {
                        report(id, writer, key, other, "which was there before the transaction")
                    }
                }
            }
        }
    }

    /// Whether an increment after `time` may have produced `record`, although `renewal` wrote the same value earlier.
    /// A renewal can repeat a sum, and sums are not unique.
    private static func mayBeNewSum(
        _ record: Record, of key: Key, renewedBy renewal: Call, since time: UInt64, in history: [Call]
    ) -> Bool {
        guard case .put(let renewedKey, _, _, .renewal(var version)) = renewal.operation else { return false }
        if case .written(let written, _, _, _) = renewal.outcome { version = written }
        guard renewedKey != key || record.version > version else { return false }
        var hasIncrement = false
        for call in history.flatMap(\.parts) {
            switch (call.operation, call.outcome) {
            case (.put(_, _, _, .renewal), _): continue
            case (.put(_, let value, _, _), _) where value == record.value: return false
            case (.increment(key, _, _), .written(_, _, _, let sum?)):
                if call.returned ?? .max >= time, Array(String(sum).utf8) == record.value { hasIncrement = true }
            case (.increment(key, _, _), _) where call.isOpen: hasIncrement = true
            default: continue
            }
        }
        return hasIncrement
    }

    private mutating func report(_ reader: UInt64, _ writer: Call, _ key: Key, _ other: Key, _ why: String) {
        violations.append(
            Violation(
                .linearizability,
                "#\(reader) saw half of #\(writer.id): its value of \(key), and another one of \(other), \(why)"))
    }
}
