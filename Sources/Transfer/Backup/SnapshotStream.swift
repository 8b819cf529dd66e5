import KVSnapshot

/// Writes the records of a `ClusterDownload` as a snapshot, while they arrive.
final class SnapshotStream: RecordSink {
    /// Enough for the summaries of about three million records.
    private static let summaryMemoryBytes = 64 << 20

    private var head: SnapshotHead
    private let isOneMoment: Bool
    private let temporaryDirectory: String
    private let buffer: StreamBuffer?
    private let write: ([UInt8]) throws -> Void
    /// One of the writers is created for the first page, because the header needs its ballot counter.
    private var momentWriter: MomentWriter?
    private var plainWriter: SnapshotWriter?

    init(_ head: SnapshotHead, isOneMoment: Bool, to output: SnapshotOutput, temporaryDirectory: String) {
        self.head = head
        self.isOneMoment = isOneMoment
        self.temporaryDirectory = temporaryDirectory
        buffer =
            isOneMoment ? output.stream.map { StreamBuffer(temporaryDirectory: temporaryDirectory, write: $0) } : nil
        write = buffer?.append ?? output.write
    }

    deinit { buffer?.cancel() }

    var isFull: Bool { buffer?.isFull == true }

    func add(_ records: [SnapshotRecord], to partition: Int, counter: UInt64?) throws {
        if momentWriter == nil, plainWriter == nil {
            (head.isPointInTime, head.counter) = (true, counter)
            if isOneMoment {
                let summaries = Spool(in: temporaryDirectory, memoryBytes: Self.summaryMemoryBytes)
                momentWriter = try MomentWriter(head, storage: summaries, write: write)
            } else {
                plainWriter = try SnapshotWriter(head, write: write)
            }
        }
        try momentWriter?.add(records, to: partition)
        for entry in records where !isOneMoment { try plainWriter?.add(entry.key, entry.record) }
    }

    func discard(_ partition: Int) throws { try momentWriter?.discard(partition) }

    /// Writes the trailer, and returns its totals once the output has taken everything.
    func finish() async throws -> SnapshotEnd {
        guard let end = try momentWriter?.finish() ?? plainWriter?.finish() else {
            throw TransferError(.error, "the cluster returned no partition; check the URL")
        }
        try await buffer?.flush()
        return end
    }
}
