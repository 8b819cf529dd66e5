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

            Writes are conditional, and are retried if their outcome is unknown. If another client has changed the \
            key in the meantime, its value is kept and reported, even with --overwrite. Only a corrupt key is \
            overwritten unconditionally; if that outcome is unknown, the command exits with status 6.

            Restored keys keep their expiry times and get new versions, higher than those of the original cluster. \
            The whole snapshot is verified before the first write, unless it is read from a pipe. Transactions \
            are complete only when the restore has finished.
            """)

    /// The number of concurrent requests.
    private static let concurrency = 32
    @OptionGroup var target: TargetOptions

    @Flag(help: "Overwrite existing keys, possibly including concurrent writes by other clients.")
    var overwrite = false

    @Option(
        help: ArgumentHelp(
            "Also raise versions above those of the cluster that issued this version.", valueName: "version"))
    var above: String?

    @Argument(help: "The snapshot file, or - for standard input.", completion: .file()) var file: String

    func validate() throws {
        if let above, KVProtocols.Version(above) == nil {
            throw ValidationError("--above needs a version, such as 2.3.4")
        }
    }

    func run() async throws {
        let client = target.client()
        let input = try SnapshotInput(file)
        let (total, highest) = try verify(input)
        // A wrong address must not look like a temporarily busy cluster.
        _ = try await client.document("/health", as: ClusterNameDocument.self)
        var reader = try SnapshotReader(read: input.read)
        var floor = try await RestoreFloor(client: client, isRequired: above != nil)
        let named = above.flatMap { KVProtocols.Version($0) }?.ballot.counter ?? 0
        // A pipe from an older release reveals its versions only as it is read.
        var counter = max(highest, named, reader.head.counter ?? 0)
        let writer = ImportWriter(
            store: try await client.store(), overwrites: overwrite, isDryRun: false, purpose: .restoring)
        let bar = ProgressBar()
        defer { bar.end() }
        var counts = RestoreCounts()
        while let records = try RestoreSnapshot.next(from: &reader, written: counts.written) {
            counter = max(counter, RestoreSnapshot.highestCounter(in: records))
            try await floor?.raise(above: counter)
            let now = WallClock.milliseconds()
            let live = records.filter {
                !$0.record.isTombstone && ($0.record.expiresAt == 0 || $0.record.expiresAt > now)
            }
            counts.gone += records.count - live.count
            try await RestoreSnapshot.restore(live, writer, &counts)
            bar.show("restoring", UInt64(counts.all), of: total)
        }
        // The snapshot may be empty.
        try await floor?.raise(above: counter)
        bar.end()
        Output.note(
            "\(counts.written) written, \(counts.present) already present"
                + (counts.gone == 0 ? "" : ", \(counts.gone) skipped (deleted or expired)"))
        guard counts.different == 0 else {
            var examples = counts.examples.joined(separator: ", ")
            if counts.different > counts.examples.count { examples += ", ..." }
            let remedy =
                overwrite
                ? "another client changed them during the restore; run it again to replace them"
                : "use --overwrite to replace existing values"
            throw CommandFailure(
                .preconditionFailed,
                "skipped \(counted(counts.different, "existing key")) with a different value: \(examples); \(remedy)")
        }
    }

    /// Reads a file to its end before anything is written. Returns zeros for a pipe, which can be read only once.
    private func verify(_ input: SnapshotInput) throws -> (records: UInt64, highestCounter: UInt64) {
        guard input.canRewind else { return (0, 0) }
        var reader = try SnapshotReader(read: input.read)
        var highest: UInt64 = 0
        while let records = try reader.next() { highest = max(highest, RestoreSnapshot.highestCounter(in: records)) }
        try input.rewind()
        return (reader.end?.records ?? 0, highest)
    }

    private static func highestCounter(in records: [SnapshotRecord]) -> UInt64 {
        records.reduce(0) { max($0, $1.record.version.ballot.counter) }
    }

    private static func next(from reader: inout SnapshotReader, written: Int) throws -> [SnapshotRecord]? {
        do {
            return try reader.next()
        } catch let error as SnapshotError where written > 0 {
            throw CommandFailure(
                .error,
                "\(error.description). The restore stopped after \(counted(written, "key")), so transactions may be "
                    + "incomplete until you restore an intact copy")
        }
    }

    /// Writes each key separately, because transactions have lower limits, and older clusters have none.
    private static func restore(
        _ records: [SnapshotRecord], _ writer: ImportWriter, _ counts: inout RestoreCounts
    ) async throws {
        try await withThrowingTaskGroup(of: (Key, ImportOutcome).self) { group in
            var next = 0
            func start() {
                let (key, record) = (records[next].key, records[next].record)
                let entry = ImportEntry(key: key, value: record.value ?? [], expiresAt: record.expiresAt)
                next += 1
                group.addTask { (key, try await writer.write([entry])) }
            }
            while next < min(concurrency, records.count) { start() }
            while let (key, outcome) = try await group.next() {
                if let failure = outcome.failures.first {
                    throw CommandFailure(.error, "cannot restore \(failure). Run the same command again to resume")
                }
                counts.add(key, outcome)
                if next < records.count { start() }
            }
        }
    }
}
