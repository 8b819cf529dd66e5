/// A marker that replaces the root record while a restore writes a database's records. Every group commit and reclaim
/// step compares the root, so none that started before the marker was written can succeed afterwards.
package struct RestoreMarker: Hashable, Sendable {
    /// The header of a root with no numbered databases, which older releases reject as corrupt.
    private static let header: Bytes = Envelope.header(.root) + [0]

    /// The restore's ID. A run of the restore command can resume an earlier run that has the same restore ID.
    package let job: UInt64
    /// A random ID for each run of the restore command.
    package let run: UInt64

    package init(job: UInt64, run: UInt64) {
        self.job = job
        self.run = run
    }

    package init?(stored: Bytes) {
        guard stored.starts(with: Self.header) else { return nil }
        var reader = ByteReader(stored, offset: Self.header.count)
        guard let job = try? reader.varint(), let run = try? reader.varint() else { return nil }
        self.init(job: job, run: run)
    }

    package var stored: Bytes {
        var bytes: Bytes = Self.header
        bytes.appendVarint(job)
        bytes.appendVarint(run)
        return bytes
    }
}

extension Keyspace {
    package func isBeingRestored() throws -> Bool {
        try records.get(layout.root).flatMap { RestoreMarker(stored: $0.bytes) } != nil
    }
}
