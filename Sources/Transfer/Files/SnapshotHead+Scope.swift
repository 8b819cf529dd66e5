import FoundationEssentials
package import KVSnapshot

extension SnapshotHead {
    package var createdText: String { Date(timeIntervalSince1970: Double(createdAt) / 1_000).ISO8601Format() }

    /// Returns the longer of `requested` and the prefix that the snapshot was saved with. The snapshot has no
    /// information about keys outside its prefix.
    package func effectivePrefix(_ requested: String?) throws(TransferError) -> [UInt8] {
        let (saved, requested): ([UInt8], [UInt8]) = (Array(prefix.utf8), Array((requested ?? "").utf8))
        if saved.starts(with: requested) { return saved }
        if requested.starts(with: saved) { return requested }
        throw TransferError(
            .error,
            "the snapshot has only keys with the prefix \(ImportReport.quoted(saved)); change or omit --prefix")
    }
}
