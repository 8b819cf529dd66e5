internal import KVLimits
internal import KVProtocols

/// The reason why `KeyService` rejected a request without applying any of it. A failure after an operation was
/// submitted to the node is an `Outcome` instead.
public struct ServiceError: Error, Hashable, Sendable {
    /// The raw values are the stable error codes that clients see.
    package enum Code: String, Sendable {
        case forbidden
        case badParameter = "bad_parameter"
        case duplicateKey = "duplicate_key"
        case differentSlots = "different_slots"
        case valueTooLarge = "value_too_large"
        case transactionTooLarge = "transaction_too_large"
        case overloaded
        case tooManyStreams = "too_many_streams"
        case notReady = "not_ready"
        /// The node does not know the replicas of the key's partition yet.
        case noMap = "no_map"
        /// A partition that the request needs is unavailable.
        case noPartition = "no_partition"
        /// The node has no replica of the key's partition.
        case notAMember = "not_a_member"
        case diskFull = "disk_full"
        case damaged
        case storageFailed = "storage_failed"
    }

    package let code: Code
    /// The human-readable message. It can quote keys, which the front end must escape, and never contains a value.
    package let message: String

    init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    /// Creates the error for a failed read of this node's own replica.
    init(_ error: StorageError, node: String) {
        switch error.code {
        case .invalid: self.init(.notAMember, "\(node) has no replica of the key's partition")
        case .full: self.init(.diskFull, "the disk of \(node) is full")
        case .damaged: self.init(.damaged, "the key's record on \(node) is corrupt and is being repaired; retry later")
        case .readOnly, .poisoned, .inUse, .foreign, .unsupported, .io, .closed:
            self.init(.storageFailed, "storage failed on \(node); check its log, or read from another node")
        }
    }

    static let responseBudgetExhausted = ServiceError(.overloaded, MemoryBudget.exhaustedMessage)
}
