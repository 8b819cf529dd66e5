public import FoundationEssentials
public import KVProtocols

/// Why a call failed.
public struct StoreError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of error, by what a caller can do about it. Later releases may add kinds: a `switch` needs a `default`.
    public struct Kind: Hashable, Sendable, CustomStringConvertible {
        public let description: String

        /// The condition of a write does not hold. Nothing was written; `version` is the key's.
        public static let conflict = Kind(description: "conflict")
        /// The write did not happen and won't, because the store could not take it in time. It may be retried later.
        public static let notApplied = Kind(description: "not applied")
        /// The write may take effect now, later or never. Read the key before you decide what to do.
        public static let outcomeUnknown = Kind(description: "outcome unknown")
        /// A read had no answer in time. It may be retried later.
        public static let unavailable = Kind(description: "unavailable")
        /// The cluster does not allow the request: the token is missing, unknown or not for these keys, the address
        /// should be `https://`, or its host name is none of the cluster's. Nothing was done.
        public static let refused = Kind(description: "refused")
        /// The answer is not from this store, but perhaps from a proxy, a login page or another service. See
        /// `mayHaveHappened`.
        public static let notThisStore = Kind(description: "not this store")
        /// The request is invalid for any store: a key, a value or a parameter is malformed. Nothing was done.
        public static let invalid = Kind(description: "invalid")
    }

    public var kind: Kind
    /// What went wrong, as a sentence.
    public var message: String
    /// The store's stable error code, as listed in docs/reference/http.md; empty when the store gave none.
    /// `cancelled` for a cancelled task.
    public var code: String
    /// Whether a write may still take effect. If not, nothing was and nothing will be written.
    public var mayHaveHappened: Bool
    /// For a conflict: the key's version; `nil` when it has no value.
    public var version: Version?

    public var description: String { message }

    package init(
        _ kind: Kind, _ message: String, code: String = "", mayHaveHappened: Bool = false, version: Version? = nil
    ) {
        self.kind = kind
        self.message = message
        self.code = code
        self.mayHaveHappened = mayHaveHappened || kind == .outcomeUnknown
        self.version = version
    }

    /// Whether the same request may succeed in a moment, and had no effect.
    var isPassing: Bool { (kind == .notApplied || kind == .unavailable) && !isCancelled }

    /// Whether there is no result because the task was cancelled.
    public var isCancelled: Bool { code == StoreError.cancelled }

    static let cancelled = "cancelled"

    /// The error of a call whose task was cancelled.
    package static func cancellation(isWrite: Bool, isSent: Bool) -> StoreError {
        let kind: Kind = !isWrite ? .unavailable : isSent ? .outcomeUnknown : .notApplied
        return StoreError(kind, "the call was cancelled", code: cancelled)
    }

    /// The error for a failure that a node reports.
    /// - Parameters:
    ///   - status: the failure's HTTP status.
    ///   - outcome: that of a write, if the node states it.
    package init(status: Int, code: String, outcome: String?, _ message: String, isWrite: Bool, version: Version?) {
        let isUnknown = outcome == "unknown" || status >= 500 && outcome != "not_applied"
        let kind: Kind =
            switch (status, code) {
            case (412, "condition_failed"): .conflict
            case (401, _), (403, _), (429, _), (_, "encryption_required"): .refused
            case _ where isWrite && isUnknown: .outcomeUnknown
            case (500..., _), (_, "body_too_slow"), (_, "body_cut_off"), (_, Reply.cutOff), (_, Reply.wrongCluster):
                isWrite ? .notApplied : .unavailable
            default: .invalid
            }
        self.init(kind, message, code: code, version: version)
    }
}

extension StoreError: LocalizedError {
    public var errorDescription: String? { message }
}
