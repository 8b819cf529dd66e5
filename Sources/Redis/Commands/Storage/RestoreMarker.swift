/// A marker that replaces the root record while a restore writes a database's records. Every group commit and reclaim
/// step requires the root record to be unchanged, so none that started before the marker was written can succeed
/// afterwards.
package struct RestoreMarker: Hashable, Sendable {
    /// The first bytes of a marker. They encode a root with no numbered databases, so older releases reject the marker
    /// as a corrupt root.
    private static let header: Bytes = Envelope.header(.root) + [0]

    /// The restore's ID. A run of the restore command can resume an earlier run that has the same restore ID.
    package let restoreID: UInt64
    /// A random ID for each run of the restore command.
    package let runID: UInt64

    package init(restoreID: UInt64, runID: UInt64) {
        self.restoreID = restoreID
        self.runID = runID
    }

    package init?(encoded: Bytes) {
        guard encoded.starts(with: Self.header) else { return nil }
        var reader = ByteReader(encoded, offset: Self.header.count)
        guard let restoreID = try? reader.varint(), let runID = try? reader.varint() else { return nil }
        self.init(restoreID: restoreID, runID: runID)
    }

    package var encoded: Bytes {
        var bytes: Bytes = Self.header
        bytes.appendVarint(restoreID)
        bytes.appendVarint(runID)
        return bytes
    }
}

extension Keyspace {
    package func isBeingRestored() throws -> Bool {
        try records.get(layout.rootKey).flatMap { RestoreMarker(encoded: $0.bytes) } != nil
    }
}
