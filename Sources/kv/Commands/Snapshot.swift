import ArgumentParser
import FoundationEssentials
import KVEssentials
import KVProtocols
import KVServer
import KVSnapshot

/// `kv snapshot`
struct Snapshot: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot", abstract: "Save, restore and inspect snapshots.",
        discussion:
            "A snapshot is a single checksummed file that does not depend on the backend or cluster layout.",
        subcommands: [
            SaveSnapshot.self, RestoreSnapshot.self, InspectSnapshot.self, ListSnapshot.self, GetFromSnapshot.self,
            DiffSnapshot.self,
        ])
}

/// `kv snapshot inspect`
struct InspectSnapshot: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "inspect", abstract: "Verify a snapshot and summarize its contents.")

    @Flag(help: "List the keys and their versions, marking deleted keys.")
    var keys = false

    @OptionGroup var output: OutputOptions

    @Argument(help: "The snapshot file, or - for standard input.", completion: .file()) var file: String

    func run() async throws {
        defer { TransferPrinter.shared.show(.progressEnded) }
        // Keys on the terminal would overwrite the progress bar.
        var reader = try SnapshotInput(file).reader(report: { [keys] in
            if !keys || !Output.isTerminal { TransferPrinter.shared.show($0) }
        })
        guard !keys else { return try printKeys(&reader) }
        let gaps = try SnapshotGaps(verifying: &reader)
        TransferPrinter.shared.show(.progressEnded)
        if let end = reader.end { try printSummary(reader.head, end) }
        if let failure = gaps.failure { throw failure }
    }

    private func printKeys(_ reader: inout SnapshotReader) throws {
        var lines: [UInt8] = []
        while let records = try reader.next() {
            for entry in records {
                let deletedColumn = entry.record.isTombstone ? [Array("deleted".utf8)] : []
                lines += Output.row([entry.key.bytes, Array("\(entry.record.version)".utf8)] + deletedColumn)
            }
            Terminal.write(lines)
            lines.removeAll(keepingCapacity: true)
        }
    }

    private func printSummary(_ head: SnapshotHead, _ end: SnapshotEnd) throws {
        let contentDigest = String(end.content, radix: 16)
        if output.output == .json {
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            let document = InspectSnapshot.SummaryDocument(
                source: head.source.rawValue, name: head.name, createdAt: head.createdAt, prefix: head.prefix,
                records: end.records, tombstones: end.tombstones, bytes: end.bytes, content: contentDigest,
                isPointInTime: head.isPointInTime == true, isOneMoment: head.isOneMoment,
                tokens: head.tokens?.tokens.count,
                revocations: head.tokens?.revoked.count, lostPartitions: head.lostPartitions)
            return Terminal.write(Output.json(Array(try encoder.encode(document))))
        }
        var table = Table("field", "value")
        table.add("source", head.undo.map { "replaced by \($0.command)" } ?? "\(head.source.rawValue) \(head.name)")
        table.add("created", head.createdText)
        if !head.prefix.isEmpty { table.add("prefix", head.prefix) }
        table.add("records", String(end.records))
        table.add("tombstones", String(end.tombstones))
        table.add("bytes of keys and values", String(end.bytes))
        table.add("content", contentDigest)
        table.add("point-in-time", head.isOneMoment ? "yes" : head.isPointInTime == true ? "per partition" : "no")
        if let lost = head.lostPartitions { table.add("lost partitions", Wording.ranges(lost)) }
        if let ledger = head.tokens {
            table.add("tokens", "\(ledger.tokens.count) valid, \(ledger.revoked.count) revoked")
        }
        table.print()
    }

    private struct SummaryDocument: Encodable {
        var source: String
        var name: String
        var createdAt: UInt64
        var prefix: String
        var records: UInt64
        var tombstones: UInt64
        var bytes: UInt64
        /// A hexadecimal digest, which is the same for snapshots with the same keys and values.
        var content: String
        var isPointInTime: Bool
        var isOneMoment: Bool
        var tokens: Int?
        var revocations: Int?
        var lostPartitions: [Int]?

        private enum CodingKeys: String, CodingKey {
            case source, name, prefix, records, tombstones, bytes, content, tokens, revocations
            case lostPartitions = "lost_partitions"
            case createdAt = "created_at"
            case isPointInTime = "point_in_time"
            case isOneMoment = "one_moment"
        }
    }
}
