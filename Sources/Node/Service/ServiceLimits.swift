/// The fixed limits that `KeyService` enforces. Request parsers may also apply them, to stop early and report where in
/// the input a limit was exceeded.
package enum ServiceLimits {
    /// A request's default timeout, in milliseconds.
    package static let defaultTimeout = 5_000
    /// The allowed timeouts of a request, in milliseconds.
    package static let timeoutRange = 1...60_000
    /// The maximum TTL in seconds: 100 years.
    package static let maximumTTL = 3_153_600_000.0

    package static let maximumBatchOperations = 1_000
    /// The maximum size of the value of a session's key. It is limited because each renewal rewrites the value.
    package static let maximumSessionValueBytes: Int = 64 << 10
    /// The allowed TTLs of a session, in seconds.
    package static let sessionTTLRange: ClosedRange<Double> = 1...maximumTTL
    /// The allowed intervals between a watch's heartbeats, in seconds.
    package static let heartbeatIntervalRange: ClosedRange<Int> = 1...60
    /// The maximum length of a transaction's list of comparisons, and of each branch.
    package static let maximumTransactionOperations = 128
    /// The maximum total size of the values that a transaction writes or compares.
    package static let maximumTransactionValueBytes = 1 << 20

    /// The maximum total size of the values that one batch or listing returns. A single value may exceed this limit.
    package static let maximumResponseValueBytes = 4 << 20
    /// The allowed numbers of entries in a listing's page. An entry is a key, or a group of keys that share a prefix up
    /// to the delimiter.
    package static let pageSizeRange = 1...1_000
    /// The allowed lengths to which a listing may truncate values, in bytes.
    package static let previewLengthRange = 1...4_096
    /// The allowed lengths of a listing's delimiter, in bytes.
    package static let delimiterLengthRange = 1...16
}
