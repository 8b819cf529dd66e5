/// The largest requests that a node or a tool makes of a backend. The conformance suite makes them too.
package enum BackendLoad {
    /// The records in one batch.
    package static let batchOperations: Int = 20_000
    /// The keys and values in one batch, unless a single value is larger.
    package static let batchBytes: Int = 16 << 20
    /// How many times larger a batch can be while the backend lags far behind the writes.
    package static let urgentGrowth: Int = 8
    /// The records in one page of a scan.
    package static let scanRecords: Int = 4_096
}
