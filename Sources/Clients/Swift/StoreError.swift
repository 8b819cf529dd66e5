public import FoundationEssentials
public import KVProtocols

/// Why a call failed.
public struct StoreError: Error, Hashable, Sendable, CustomStringConvertible {
    /// Classifies errors by how a caller can react. Later releases may add kinds, so a `switch` needs a `default`.
    public struct Kind: Hashable, Sendable, CustomStringConvertible {
        public let description: String

        /// The condition of a write does not hold. Nothing was written, and `version` is the key's current version.
        public static let conflict = Kind(description: "conflict")
        /// The write was not applied and never will be, because the store could not accept it in time. It may be
        /// retried later.
        public static let notApplied = Kind(description: "not applied")
        /// The write may take effect now, later or never, or only a part of a batch or prefix delete was applied. Read
        /// the key before you decide what to do.
        public static let outcomeUnknown = Kind(description: "outcome unknown")
        /// A read got no response in time. It may be retried later.
        public static let unavailable = Kind(description: "unavailable")
        /// The cluster does not allow the request: the token is missing, unknown or not valid for these keys, the
        /// address should be `https://`, or the cluster does not accept its host name. The request had no effect.
        public static let refused = Kind(description: "refused")
        /// The response did not come from a server of the store. It may be from a proxy, a login page or another
        /// service. `mayHaveHappened` shows whether a write may still have taken effect.
        public static let notThisStore = Kind(description: "not this store")
        /// The request itself is invalid: a key, a value or a parameter is malformed. It had no effect.
        public static let invalid = Kind(description: "invalid")
    }

    public var kind: Kind
    /// A human-readable description of the failure.
    public var message: String
    /// The store's stable error code, as listed in docs/reference/http.md. Empty if the store returned none, and
    /// `cancelled` for a cancelled task.
    public var code: String
    /// Whether a write may have taken effect, or still may. If `false`, nothing was written and nothing will be.
    public var mayHaveHappened: Bool
    /// For a conflict: the key's version; `nil` when it has no value.
    public var version: Version?
    /// For a batch in which an operation failed: the results of all its operations, in order. Otherwise empty.
    public var results: [BatchResult] = []

    /// The HTTP status, if a server of the store rejected the request.
    package var status: Int? {
        get { causes.status }
        set { causes.status = newValue }
    }
    package var causes = Causes()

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

    /// Whether the request had no effect, and may succeed if it is retried soon.
    var isRetryable: Bool { (kind == .notApplied || kind == .unavailable) && !isCancelled }

    /// Whether the same request may succeed soon. A write may nevertheless have taken effect.
    package var isTransient: Bool { isRetryable || kind == .outcomeUnknown && !isCancelled }

    /// Whether there is no result because the task was cancelled.
    public var isCancelled: Bool { code == StoreError.cancelledCode }

    static let cancelledCode = "cancelled"

    /// Returns the error for a call whose task was cancelled.
    package static func cancellation(isWrite: Bool, isSent: Bool) -> StoreError {
        let kind: Kind = !isWrite ? .unavailable : isSent ? .outcomeUnknown : .notApplied
        return StoreError(kind, "the call was cancelled", code: cancelledCode)
    }

    /// Creates the error for a failure that a node reports.
    /// - Parameters:
    ///   - status: the failure's HTTP status.
    ///   - outcome: the outcome of a write, if the node reports it.
    package init(status: Int, code: String, outcome: String?, _ message: String, isWrite: Bool, version: Version?) {
        let isUnknown = outcome == "unknown" || status >= 500 && outcome != "not_applied"
        let kind: Kind =
            switch (status, code) {
            case (412, "condition_failed"): .conflict
            case (401, _), (403, _), (429, _), (_, "encryption_required"): .refused
            case _ where isWrite && isUnknown: .outcomeUnknown
            case (500..., _), (_, "body_too_slow"), (_, "body_cut_off"), (_, Reply.batchFullCode),
                (_, Reply.wrongClusterCode):
                isWrite ? .notApplied : .unavailable
            default: .invalid
            }
        self.init(kind, message, code: code, version: version)
        self.status = status
    }
}

extension StoreError: LocalizedError {
    public var errorDescription: String? { message }
}
