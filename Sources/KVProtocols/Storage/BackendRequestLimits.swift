/// The largest requests that a node or a tool sends to a backend. The conformance suite tests the same sizes.
package enum BackendRequestLimits {
    /// The maximum number of records in one batch.
    package static let batchOperations: Int = 20_000
    /// The maximum total size of the keys and values in one batch, unless a single value is larger.
    package static let batchBytes: Int = 16 << 20
    /// The factor by which a batch may exceed `batchOperations` and `batchBytes` while the backend lags far behind the
    /// writes.
    package static let urgentBatchFactor: Int = 8
    /// The maximum number of records in one page of a scan.
    package static let scanRecords: Int = 4_096
}
