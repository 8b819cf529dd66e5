/// The fixed limits that `KeyService` enforces. Parsers may also apply them, to stop early and report a position.
package enum ServiceLimits {
    /// In milliseconds.
    package static let defaultTimeout = 5_000
    package static let timeouts = 1...60_000
    /// A hundred years, in seconds.
    package static let maximumTTL = 3_153_600_000.0

    package static let batchOperations = 1_000
    /// Limited because each renewal rewrites the value.
    package static let sessionValueBytes: Int = 64 << 10
    /// In seconds.
    package static let sessionTTLs: ClosedRange<Double> = 1...maximumTTL
    /// The interval of a watch's heartbeats, in seconds.
    package static let heartbeats: ClosedRange<Int> = 1...60
    /// Applies to the comparisons and to each branch separately.
    package static let transactionOperations = 128
    /// All values that a transaction writes or compares.
    package static let transactionValueBytes = 1 << 20

    /// The values that one batch or listing returns. A single value may exceed it.
    package static let responseValueBytes = 4 << 20
    /// The number of keys and groups in a page.
    package static let pageSizes = 1...1_000
    package static let previewBytes = 1...4_096
    package static let delimiterBytes = 1...16
}
