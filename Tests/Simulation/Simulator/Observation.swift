public import KVProtocols
import KVReplication

/// One operation on one key, in the form that the version-chain checker uses. It may have completed, been rejected, or
/// received no response.
public struct Observation: Sendable {
    public enum Action: Hashable, Sendable {
        case read
        case put
        /// Writes only if the key has a value.
        case replace
        case delete
        /// Writes only if the key has no value.
        case create
        /// Writes only if the key's version is one of these.
        case compare([Version])
        case increment(by: Int64)
    }

    public enum CallOutcome: Hashable, Sendable {
        /// The result of a read.
        case shown(Version, [UInt8])
        /// No value was found.
        case absent
        /// `nil` if the response did not include the version.
        case written(Version?)
        /// A condition failed; `nil` if the response did not include the current version.
        case failed(Version?)
        /// The write may have happened, at any time after `start`.
        case unknown
        /// The write was rejected, so it must never become visible.
        case notApplied
    }

    public var id: UInt64
    public var start: UInt64
    /// `UInt64.max` if there was no response.
    public var end: UInt64
    public var action: Action
    /// The value that a write writes; `nil` for a delete. For an increment, its result, if known.
    public var value: [UInt8]?
    /// Whether the value has an expiry, so that the key may later be absent.
    public var mayExpire: Bool
    public var ending: CallOutcome

    /// `nil` for a call that provides no information about the key: a barrier, or a read without a response.
    public init?(_ call: Call) {
        id = call.id
        start = call.invoked
        end = call.isOpen ? .max : call.returned ?? .max
        value = nil
        mayExpire = false
        switch call.operation {
        case .barrier, .transaction: return nil
        case .get: action = .read
        case .put(_, let value, let expiresAt, let condition):
            self.value = value
            mayExpire = expiresAt != 0
            action = Self.action(condition, otherwise: .put)
        case .delete(_, let condition):
            action = Self.action(condition, otherwise: .delete)
        case .increment(_, let amount, _):
            action = .increment(by: amount)
        }
        switch call.outcome {
        case .value(let record):
            guard let value = record.value else { return nil }
            ending = .shown(record.version, value)
        case .absent: ending = .absent
        case .written(let version, _, _, let number):
            if let number { value = Array(String(number).utf8) }
            ending = .written(version == .zero ? nil : version)
        case .conditionFailed(let current): ending = .failed(current)
        case .notANumber(let current): ending = .failed(current)
        case .rejected: ending = .notApplied
        case nil, .unknown: ending = .unknown
        case .barrierPassed, .transacted: return nil
        }
        if action == .read, ending == .unknown || ending == .notApplied { return nil }
    }

    private static func action(_ condition: Condition, otherwise: Action) -> Action {
        switch condition {
        case .none: otherwise
        case .present: .replace
        case .absent: .create
        case .renewal(let version): .compare([version])
        case .version(let versions): .compare(versions)
        }
    }
}
