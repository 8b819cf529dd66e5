import KVEssentials
import KVJSON
import KVProtocols
import KVSnapshot

/// Writes keys as JSON Lines, in key order and as of one moment.
package struct KeyExport {
    /// The size of the largest value that is exported as text; larger values use base64. As text with JSON escapes, a
    /// larger value could exceed the entry size limit of `kv import`.
    private static let maximumTextValueBytes = 16 << 20

    /// Whether the internal records of Redis databases are exported like ordinary keys.
    package var treatsRecordsAsKeys = false
    package var showsProgress = true
    /// Where to sort the keys; defaults to the temporary directory of the output.
    package var temporaryDirectory: String?
    /// Turns a JSON object into the bytes of its line.
    package var formatLine: ([UInt8]) -> [UInt8] = { $0.last == UInt8(ascii: "\n") ? $0 : $0 + [UInt8(ascii: "\n")] }

    private let context: TransferContext
    private let prefix: String?

    package init(_ context: TransferContext, prefix: String?) {
        self.context = context
        self.prefix = prefix
    }

    /// Writes the keys, finishes the output and returns their number. After an error, the caller abandons the output.
    /// - Throws: also if a recovery has lost partitions, in which case the export is kept, but replaces no file.
    package func run(to output: SnapshotOutput) async throws -> UInt64 {
        let directory: String = temporaryDirectory ?? output.temporaryDirectory
        let sorter = RecordSorter(temporaryDirectory: directory)
        var download = try await ClusterDownload(
            context, prefix: prefix, temporaryDirectory: directory, stage: .exporting)
        download.avoidsWriteSets = !treatsRecordsAsKeys
        try await download.run(to: sorter)
        let lost: [Int] = await PartitionLoss.fetch(through: context)?.partitions ?? []
        let count: UInt64 = try write(sorter, to: output)
        let gap: TransferError? = Self.gap(lost.filter(download.partitions.contains))
        if let failure = try output.finish(despite: gap) { throw failure }
        return count
    }

    private func write(_ sorter: RecordSorter, to output: SnapshotOutput) throws -> UInt64 {
        defer { context.endProgress() }
        let redis = RedisRecordExport(prefix: prefix ?? "")
        var (count, buffer): (UInt64, [UInt8]) = (0, [])
        var (last, plain): (ImportEntry?, EncodedEntries) = (nil, EncodedEntries())
        try sorter.forEach { stored in
            let entry = ImportEntry(stored)
            guard try treatsRecordsAsKeys || redis.includes(entry) else { return }
            plain.add(key: entry.key.bytes, value: entry.value)
            count += 1
            if let previous = exchange(&last, with: entry) { buffer += formatLine(Self.jsonLine(previous)) }
            guard buffer.count >= 64 << 10 else { return }
            try output.write(buffer)
            buffer.removeAll(keepingCapacity: true)
            if showsProgress { context.progress(.exporting, count) }
        }
        // One explicit encoding shows an import that the other entries are text, although they look like base64.
        if let last { buffer += formatLine(Self.jsonLine(last, isEncoded: plain.suspects != nil)) }
        try output.write(buffer)
        return count
    }

    private static func gap(_ lostPartitions: [Int]) -> TransferError? {
        guard !lostPartitions.isEmpty else { return nil }
        return TransferError(
            .error,
            "the export lacks the keys that a recovery has lost in the partitions \(Wording.ranges(lostPartitions)); "
                + "restore them as `kv status` shows, and export again")
    }

    private static func jsonLine(_ entry: ImportEntry, isEncoded: Bool = false) -> [UInt8] {
        var json = JSONWriter()
        json.beginObject()
        json.name("key")
        json.string(utf8: entry.key.bytes)
        if isEncoded || entry.value.count > maximumTextValueBytes {
            json.value(Base64.encode(entry.value))
            json.name("encoding")
            json.string("base64")
        } else {
            json.value(entry.value)
        }
        if entry.expiresAt != 0 {
            json.name("expires_at")
            json.integer(entry.expiresAt)
        }
        json.endObject()
        return json.finishBytes()
    }
}
