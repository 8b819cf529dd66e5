internal import KVOperations
internal import KVProtocols

/// The attempts of a prefix delete to delete one of the keys that it has listed.
///
/// They are conditional, so that a key that another client has deleted is not counted. They require the listed version
/// at first. Such an attempt cannot remove a newer value if it takes effect late, so it is safe to repeat.
struct ListedDelete {
    enum Retry { case never, immediately, afterPause }

    let key: Key
    private var condition: Condition
    /// Why the key may still exist; `nil` once it is gone.
    private(set) var failure: Outcome? = .rejected(.timeout)
    private(set) var hasDeletedKey: Bool = false

    init(_ key: Key, version: Version) {
        self.key = key
        condition = .version([version])
    }

    var operation: Operation { .delete(key, condition) }

    private var mayHaveDeletedKey: Bool { if case .unknown? = failure { true } else { false } }

    /// Takes the outcome of `operation`, and returns when to send it again.
    mutating func record(_ outcome: Outcome) -> Retry {
        switch outcome {
        case .written: (failure, hasDeletedKey) = (nil, true)
        case .conditionFailed(current: nil), .absent: (failure, hasDeletedKey) = (nil, mayHaveDeletedKey)
        case .conditionFailed where condition != .present:
            condition = .present
            return .immediately
        case .rejected(let reason):
            // An attempt that had no time to start must not hide why the previous one was rejected.
            if !mayHaveDeletedKey, reason != .timeout { failure = outcome }
            // A full disk or write buffer accepts more deletes after its next flush.
            return .afterPause
        case .unknown where condition != .present:
            failure = outcome
            return .afterPause
        default: failure = outcome
        }
        return .never
    }
}
