import KVProtocols
import KVSystem

/// Counts the entries of an import, and reports its progress, problems and totals.
package final class ImportReport {
    private let isDryRun: Bool
    private let report: (TransferEvent) -> Void
    private var writtenCount = 0
    private var alreadyPresentCount = 0
    private var expiredCount = 0
    /// The number of keys that were skipped because they exist with a different value.
    private(set) var conflictCount = 0
    private(set) var failedCount = 0

    private var totalCount: Int { writtenCount + alreadyPresentCount + expiredCount + conflictCount + failedCount }

    init(isDryRun: Bool, to report: @escaping (TransferEvent) -> Void) {
        self.isDryRun = isDryRun
        self.report = report
    }

    /// Quotes a key on one line. The key may be invalid or of any length.
    package static func quoted(_ key: [UInt8]) -> String {
        let shownBytes = key.prefix(2 * Key.maximumLength)
        let text =
            isUTF8(key)
            ? String(decoding: shownBytes, as: UTF8.self)
            : shownBytes.map { $0 < 0x80 ? String(Unicode.Scalar($0)) : "\\x\(String($0, radix: 16))" }.joined()
        return "\"\(Terminal.printable(text))\(shownBytes.count < key.count ? "..." : "")\""
    }

    func warn(_ subject: String, _ message: String) { report(.warning(Terminal.printable("\(subject): \(message)"))) }

    func fail(_ message: String) {
        failedCount += 1
        note("cannot import \(message)")
    }

    func add(_ outcome: ImportOutcome) {
        writtenCount += outcome.writtenCount
        alreadyPresentCount += outcome.alreadyPresentCount
        expiredCount += outcome.expiredCount
        conflictCount += outcome.conflictingKeys.count
        for key in outcome.conflictingKeys { note("skipped \(key): it exists with a different value") }
        for message in outcome.failures { fail(message) }
        report(.progress(isDryRun ? .checking : .importing, done: UInt64(totalCount), total: nil))
    }

    func reportTotals() {
        report(.progressEnded)
        var text =
            "\(writtenCount) \(isDryRun ? "would be written" : "written"), \(alreadyPresentCount) already present"
        for (count, label) in [(expiredCount, "expired"), (conflictCount, "skipped"), (failedCount, "failed")]
        where count > 0 {
            text += ", \(count) \(label)"
        }
        note(text)
    }

    /// Throws if any entry failed or was skipped because of a conflict. Reports `warning` if there were no entries.
    func requireComplete(ifEmpty warning: String) throws(TransferError) {
        if totalCount == 0 { report(.warning(warning)) }
        guard failedCount == 0 else {
            throw TransferError(.error, "some entries cannot be imported; they are listed above")
        }
        guard conflictCount == 0 else {
            throw TransferError(
                .preconditionFailed,
                "skipped \(counted(conflictCount, "existing key")); use --overwrite to replace existing values")
        }
    }

    private func note(_ line: String) { report(.note(Terminal.printable(line))) }
}
