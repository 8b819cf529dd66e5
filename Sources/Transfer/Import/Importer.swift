import KVProtocols

/// Streams the entries of an `ImportSource` into a cluster. It reads ahead while it writes.
enum Importer {
    /// Imports all entries of the source. If the source fails, the entries before the failure are still written.
    static func run(_ source: inout some ImportSource, _ writer: ImportWriter, _ report: ImportReport) async throws {
        try await withThrowingTaskGroup(of: (ImportOutcome, failure: (any Error)?).self) { writing in
            var (isAtEnd, sourceFailure): (Bool, (any Error)?) = (false, nil)
            while !isAtEnd || !writing.isEmpty {
                var window = WriteWindow<ImportEntry>()
                while !isAtEnd, !window.isFull {
                    var item: ImportItem?
                    do { item = try await source.next() } catch { sourceFailure = error }
                    switch item {
                    case nil: isAtEnd = true
                    case .failure(let message): report.fail(message)
                    case .entry(let entry, let warning):
                        check(entry, warning, isDryRun: writer.isDryRun, report)
                        window.add(entry, bytes: entry.size)
                    }
                }
                // Only one window is written at a time, so that entries with the same key stay in order.
                if let (outcome, failure) = try await writing.next() {
                    report.add(outcome)
                    if let failure { throw failure }
                }
                guard case let entries = window.take(), !entries.isEmpty else { continue }
                writing.addTask {
                    var outcome = ImportOutcome()
                    do { try await writer.write(entries, &outcome) } catch { return (outcome, error) }
                    return (outcome, nil)
                }
            }
            if let sourceFailure { throw sourceFailure }
        }
    }

    private static func check(_ entry: ImportEntry, _ warning: String?, isDryRun: Bool, _ report: ImportReport) {
        if let warning { report.warn(ImportReport.quoted(entry.key.bytes), warning) }
        guard isDryRun, case let limit = ValueLimits.defaults.limit(for: entry.key.bytes), entry.value.count > limit
        else { return }
        let setting: String = limit > ValueLimits.defaults.ordinary ? "max_redis_value_bytes" : "max_value_bytes"
        report.warn(
            ImportReport.quoted(entry.key.bytes),
            "its \(entry.value.count) bytes exceed the default \(setting) of \(limit >> 20) MiB")
    }
}
