import KVProtocols
import KVStorage
import Logging
import KVReplication
import KVTransport

/// Pages of keys over several partitions, in order of key bytes.
extension NodeCore {
    private static let chunk = 64

    func listLocally(_ request: ListRequest) -> ListReply {
        let partitions = replicas.indices.filter { replicas[$0]?.machine.isMember == true }
            .map { PartitionID(UInt16($0)) }
        let (entries, reach, failed) = scan(partitions, request)
        return ListReply(
            entries: entries.map { ListReply.Entry(key: $0.key, record: $0.record) }, reach: reach,
            incomplete: failed)
    }

    /// Lists partitions that this node leads. The page is returned only after a barrier in each of them, which shows
    /// that everything the scan saw is chosen.
    func listAsLeader(
        _ partitions: [PartitionID], _ request: ListRequest, deadline: UInt64,
        completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        var led: [PartitionID] = []
        var unable: [PartitionID] = []
        for partition in partitions {
            let index = Int(partition.rawValue)
            if index < replicas.count, replicas[index]?.machine.isLeading == true {
                led.append(partition)
            } else {
                unable.append(partition)
            }
        }
        let (entries, reach, failed) = scan(led, request)
        let barrier = Barrier(
            count: led.count, unable: unable + failed, entries: entries, reach: reach, completion: completion)
        for partition in led {
            begin(partition, .barrier, deadline: deadline, from: .listing { barrier.passed(partition, $0 == .passed) })
        }
        if led.isEmpty { barrier.finish() }
    }

    /// Collects the barriers of one page.
    ///
    /// `@unchecked Sendable`: created and called on the core's thread only, as every completion is.
    private final class Barrier: @unchecked Sendable {
        private var count: Int
        private var unable: [PartitionID]
        private let entries: [KeyRecord]
        private let reach: Key?
        private let completion: @Sendable (PeerReply?) -> Void

        init(
            count: Int, unable: [PartitionID], entries: [KeyRecord], reach: Key?,
            completion: @escaping @Sendable (PeerReply?) -> Void
        ) {
            self.count = count
            self.unable = unable
            self.entries = entries
            self.reach = reach
            self.completion = completion
        }

        func passed(_ partition: PartitionID, _ ok: Bool) {
            if !ok, !unable.contains(partition) { unable.append(partition) }
            count -= 1
            if count == 0 { finish() }
        }

        func finish() {
            let unable = unable.sorted()
            // The page may contain records that are not chosen, from partitions that could not be confirmed. The caller
            // removes them, as it knows which keys belong to those partitions.
            completion(.list(entries, reach: reach, unable: unable))
        }
    }

    /// Merges the partitions' keys, reading a few entries of each at a time, so that the cost is proportional to the
    /// page's limit. Values are read only for the entries returned. The page ends early, with the key up to which it is
    /// complete, when it has enough bytes or has skipped many deleted or damaged records: the node's other work waits
    /// meanwhile.
    private func scan(
        _ partitions: [PartitionID], _ request: ListRequest
    ) -> (entries: [KeyRecord], reach: Key?, failed: [PartitionID]) {
        var cursors: [ScanCursor] = partitions.map { ScanCursor(partition: $0, after: request.after) }
        var gaps = ScanGaps()
        defer { for (partition, key, error) in gaps.damaged { foundDamaged(partition, key, error, isCurrent: true) } }
        var entries: [KeyRecord] = []
        var valueBytes = 0
        var lookedAt = 0
        var reach: Key?
        let chunk = max(4, min(Self.chunk, request.limit * 2 / max(1, partitions.count) + 4))
        while entries.count < request.limit, lookedAt < PageBounds.entriesLookedAt,
            gaps.damaged.count < PageBounds.damagedRecords
        {
            var best: Int?
            for index in cursors.indices {
                if cursors[index].needsPage, !fill(&cursors[index], request, chunk: chunk) {
                    gaps.add(cursors[index].partition)
                }
                guard let key = cursors[index].head?.key else { continue }
                if let other = best.flatMap({ cursors[$0].head?.key }), other < key { continue }
                best = index
            }
            guard let best, let entry = cursors[best].pop() else { return (entries, nil, gaps.partitions) }
            lookedAt += 1
            let partition = cursors[best].partition
            if let found = entry.record {
                if isLive(found), let record = request.values ? value(partition, entry.key, &gaps) : found {
                    valueBytes += record.value?.count ?? 0
                    if valueBytes > PageBounds.valueBytes, !entries.isEmpty {
                        return (entries, reach, gaps.partitions)
                    }
                    entries.append(KeyRecord(key: entry.key, record: record))
                }
            } else {
                gaps.add(partition, entry.key, StorageError(.damaged, "a listing met a record that fails verification"))
            }
            reach = entry.key
        }
        let isLast = cursors.allSatisfy { $0.head == nil && $0.isLast }
        return (entries, isLast ? nil : reach, gaps.partitions)
    }

    private func isLive(_ record: Record) -> Bool {
        !record.isTombstone && (record.expiresAt == 0 || record.expiresAt > wall)
    }

    /// The record with its value, unless it is gone or can't be read.
    private func value(_ partition: PartitionID, _ key: Key, _ gaps: inout ScanGaps) -> Record? {
        do {
            return try storage.read(partition, key)
        } catch {
            if error.code == .damaged {
                // `foundDamaged` logs the damage, once.
                gaps.add(partition, key, error)
            } else {
                logger.error("a scan failed", metadata: ["kv.partition": "\(partition)", "error": "\(error)"])
                gaps.add(partition)
            }
            return nil
        }
    }

    private func fill(_ cursor: inout ScanCursor, _ request: ListRequest, chunk: Int) -> Bool {
        do {
            let page = try storage.scan(
                ScanRequest(
                    partition: cursor.partition, after: cursor.after, prefix: request.prefix, limit: chunk,
                    values: false))
            cursor.take(page)
            return true
        } catch {
            cursor.take(ScanPage(entries: [], isLast: true))
            logger.error("a scan failed", metadata: ["kv.partition": "\(cursor.partition)", "error": "\(error)"])
            return false
        }
    }
}

/// The position of a merge in one partition.
private struct ScanCursor {
    let partition: PartitionID
    private(set) var after: Key?
    private(set) var isLast = false
    private var page: ArraySlice<ScanPage.Entry> = []

    init(partition: PartitionID, after: Key?) {
        self.partition = partition
        self.after = after
    }

    var head: ScanPage.Entry? { page.first }
    var needsPage: Bool { page.isEmpty && !isLast }

    mutating func take(_ new: ScanPage) {
        page = new.entries[...]
        isLast = new.isLast || new.entries.isEmpty
        after = new.entries.last?.key ?? after
    }

    mutating func pop() -> ScanPage.Entry? { page.popFirst() }
}

/// The partitions that a scan could not read completely. Leaving out a damaged record would claim that its key does not
/// exist, so its partition counts as unread until an intact copy from another member has replaced the record.
private struct ScanGaps {
    private(set) var partitions: [PartitionID] = []
    private(set) var damaged: [(PartitionID, Key, StorageError)] = []

    mutating func add(_ partition: PartitionID) {
        if !partitions.contains(partition) { partitions.append(partition) }
    }

    mutating func add(_ partition: PartitionID, _ key: Key, _ error: StorageError) {
        add(partition)
        damaged.append((partition, key, error))
    }
}
