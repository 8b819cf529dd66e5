import ArgumentParser
import Foundation
import KVClient
import KVDocuments
import KVProtocols
import KVServer
import KVSnapshot

/// `kv snapshot restore`
struct RestoreSnapshot: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Restore a snapshot into a running cluster of any size or backend.",
        discussion: """
            Existing keys keep their values unless --overwrite is set. If any differ from the snapshot, the \
            command reports them and exits with status 4. To resume an interrupted restore, run the same command \
            again. It skips keys that are already present, unless --overwrite is set.

            With --overwrite, stop other clients from writing these keys. A write with an unknown outcome is \
            retried and may take effect late, overwriting another client's newer value.

            Restored keys get new versions and keep their expiry times. The whole snapshot is verified before the \
            first write, unless it is read from standard input.
            """)

    /// The number of concurrent requests.
    private static let concurrency = 32
    @OptionGroup var target: TargetOptions

    @Flag(help: "Overwrite existing keys, possibly including concurrent writes by other clients.")
    var overwrite = false

    @Argument(help: "The snapshot file, or - for standard input.", completion: .file()) var file: String

    func run() async throws {
        let client = target.client()
        let total = try verify()
        // A wrong address must not look like a temporarily busy cluster.
        _ = try await client.document("/health", as: ClusterNameDocument.self)
        let input = try SnapshotInput(file)
        var reader = try SnapshotReader(read: input.read)
        let writer = RestoreWriter(store: try await client.store(), overwrites: overwrite)
        let bar = ProgressBar()
        defer { bar.end() }
        var counts = RestoreWriter.Counts()
        while let records = try reader.next() {
            let now = WallClock.milliseconds()
            let live = records.filter {
                !$0.record.isTombstone && ($0.record.expiresAt == 0 || $0.record.expiresAt > now)
            }
            counts.gone += records.count - live.count
            try await RestoreSnapshot.restore(live, writer, &counts)
            bar.show("restoring", UInt64(counts.all), of: total)
        }
        bar.end()
        Output.note(
            "\(counts.written) written, \(counts.present) already present"
                + (counts.gone == 0 ? "" : ", \(counts.gone) skipped (deleted or expired)"))
        guard counts.different == 0 else {
            var examples = counts.examples.joined(separator: ", ")
            if counts.different > counts.examples.count { examples += ", ..." }
            throw CommandFailure(
                .preconditionFailed,
                """
                skipped \(counted(counts.different, "existing key")) with a different value: \(examples); use \
                --overwrite to replace existing values
                """)
        }
    }

    /// Reads a file to its end before anything is written, and counts its records. 0 for standard input, which can be
    /// read only once.
    private func verify() throws -> UInt64 {
        guard file != "-" else { return 0 }
        let input = try SnapshotInput(file)
        var reader = try SnapshotReader(read: input.read)
        while try reader.next() != nil {}
        return reader.end?.records ?? 0
    }

    private static func restore(
        _ records: [SnapshotRecord], _ writer: RestoreWriter, _ counts: inout RestoreWriter.Counts
    ) async throws {
        try await withThrowingTaskGroup(of: (Key, RestoreWriter.Outcome).self) { group in
            var next = 0
            func start() {
                let entry = records[next]
                next += 1
                group.addTask { (entry.key, try await writer.put(entry)) }
            }
            while next < min(concurrency, records.count) { start() }
            while let (key, outcome) = try await group.next() {
                counts.add(key, outcome)
                if next < records.count { start() }
            }
        }
    }
}
