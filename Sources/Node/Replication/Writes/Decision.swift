import KVProtocols

/// The result of evaluating an operation against the newest record of its key.
enum Decision {
    /// Write this value, or a tombstone if it is `nil`. For an increment, `number` is the counter's new value.
    case write([UInt8]?, expiresAt: UInt64, number: Int64?)
    /// Write nothing, and return this outcome to the client.
    case respond(Outcome)

    /// Evaluates `operation`.
    /// - Parameters:
    ///   - current: the key's newest proposed record.
    ///   - wallMilliseconds: the wall-clock time for evaluating expiry, in milliseconds since 1970.
    init(_ operation: Operation, current: Record?, wallMilliseconds: UInt64) {
        let live = current.flatMap { $0.isLive(at: wallMilliseconds) ? $0 : nil }
        switch operation {
        case .get:
            self = .respond(live.map(Outcome.value) ?? .absent)
        case .put(_, let value, let expiresAt, let condition):
            let expiresAt: UInt64 = expiresAt == Operation.keptExpiry ? live?.expiresAt ?? 0 : expiresAt
            self =
                condition.holds(for: live?.version)
                ? .write(value, expiresAt: expiresAt, number: nil) : .respond(.conditionFailed(current: live?.version))
        case .delete(_, let condition) where !condition.holds(for: live?.version):
            self = .respond(.conditionFailed(current: live?.version))
        case .delete:
            self = live == nil ? .respond(.absent) : .write(nil, expiresAt: 0, number: nil)
        case .increment(_, let amount, let expiresAt):
            self = Decision(adding: amount, to: live, expiresAt: expiresAt)
        case .barrier, .transaction:
            self = .respond(.barrierPassed)
        }
    }

    private init(adding amount: Int64, to live: Record?, expiresAt: UInt64) {
        guard let live else {
            self = .write(Array(String(amount).utf8), expiresAt: expiresAt, number: amount)
            return
        }
        guard let value = live.value, let number = Int64(counter: value),
            case let (sum, overflow) = number.addingReportingOverflow(amount), !overflow
        else {
            self = .respond(.notANumber(current: live.version))
            return
        }
        self = .write(Array(String(sum).utf8), expiresAt: live.expiresAt, number: sum)
    }
}

extension Decision {
    /// The decision for a write that does not depend on the key's record: it has no condition, and does not keep the
    /// key's current expiry time. `nil` for any other operation.
    init?(unconditional operation: Operation) {
        switch operation {
        case .put(_, let value, let expiresAt, .none) where expiresAt != Operation.keptExpiry:
            self = .write(value, expiresAt: expiresAt, number: nil)
        case .delete(_, .none): self = .write(nil, expiresAt: 0, number: nil)
        default: return nil
        }
    }
}

extension Record {
    func isLive(at wallMilliseconds: UInt64) -> Bool {
        !isTombstone && (expiresAt == 0 || expiresAt > wallMilliseconds)
    }
}
