import KVProtocols

/// Streams the entries of an `ImportSource` into a cluster.
///
/// Only a transaction can write several keys conditionally, and its keys must share a slot. Entries are therefore
/// buffered by slot. When the buffer is full, the slots are flushed round-robin, which gives each slot as much time as
/// possible to collect entries.
struct Importer {
    private typealias Requests = ThrowingTaskGroup<(slot: Int, outcome: ImportOutcome), any Error>

    private static let maximumRequestsInFlight = 32
    private static let maximumBytesInFlight = 2 << 20

    private let writer: ImportWriter
    private let report: ImportReport
    private var buffer = SlotBuffer()
    /// The position in the round-robin order of `flushNextSlot`. It is not a slot number.
    private var flushIndex = 0
    /// The size of the request in flight for each slot. A slot has at most one request in flight, so that entries with
    /// the same key are written in order.
    private var bytesInFlightBySlot: [Int: Int] = [:]

    /// Imports all entries of the source. If the source fails, the entries before the failure are still written.
    static func run(_ source: inout some ImportSource, _ writer: ImportWriter, _ report: ImportReport) async throws {
        try await withThrowingTaskGroup(of: (slot: Int, outcome: ImportOutcome).self) { requests in
            var importer = Importer(writer, report)
            var failure: (any Error)?
            while true {
                var item: ImportItem?
                do { item = try await source.next() } catch { failure = error }
                guard let item else { break }
                try await importer.add(item, &requests)
            }
            for _ in 0..<Slot.count { try await importer.flushNextSlot(&requests) }
            while let done = try await requests.next() { report.add(done.outcome) }
            if let failure { throw failure }
        }
    }

    private init(_ writer: ImportWriter, _ report: ImportReport) {
        self.writer = writer
        self.report = report
    }

    private mutating func add(_ item: ImportItem, _ requests: inout Requests) async throws {
        switch item {
        case .failure(let message): report.fail(message)
        case .entry(let entry, let warning):
            if let warning { report.warn(ImportReport.quoted(entry.key.bytes), warning) }
            if writer.isDryRun, case let limit = ValueLimits.defaults.limit(for: entry.key.bytes),
                entry.value.count > limit
            {
                let setting: String =
                    limit > ValueLimits.defaults.ordinary ? "max_redis_value_bytes" : "max_value_bytes"
                report.warn(
                    ImportReport.quoted(entry.key.bytes),
                    "its \(entry.value.count) bytes exceed the default \(setting) of \(limit >> 20) MiB")
            }
            let slot = Int(Slot(of: entry.key).rawValue)
            let isLarge = entry.size > SlotBuffer.maximumEntrySize
            if isLarge || buffer.hasFullBatch(slot) { try await send(buffer.take(slot), slot, &requests) }
            if isLarge { try await send([entry], slot, &requests) } else { buffer.add(entry, to: slot) }
            while buffer.isFull { try await flushNextSlot(&requests) }
        }
    }

    private mutating func flushNextSlot(_ requests: inout Requests) async throws {
        // Neighboring slots usually belong to the same partition, which can batch their transactions, so flush slots in
        // order. Alternate between several slot ranges, so that the load is still spread over several partitions.
        let rangeCount = 4
        let slot = (flushIndex % rangeCount) * (Slot.count / rangeCount) + flushIndex / rangeCount
        flushIndex = (flushIndex + 1) % Slot.count
        try await send(buffer.take(slot), slot, &requests)
    }

    private mutating func send(_ entries: [ImportEntry], _ slot: Int, _ requests: inout Requests) async throws {
        guard !entries.isEmpty else { return }
        while mustWait(for: slot), let done = try await requests.next() {
            bytesInFlightBySlot[done.slot] = nil
            report.add(done.outcome)
        }
        bytesInFlightBySlot[slot] = entries.reduce(0) { $0 + $1.size }
        requests.addTask { [writer] in (slot, try await writer.write(entries)) }
    }

    private func mustWait(for slot: Int) -> Bool {
        bytesInFlightBySlot[slot] != nil || bytesInFlightBySlot.count >= Self.maximumRequestsInFlight
            || bytesInFlightBySlot.values.reduce(0, +) >= Self.maximumBytesInFlight
    }
}
