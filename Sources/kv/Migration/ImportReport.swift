import KVProtocols
import KVSystem

/// Prints the progress, problems and totals of an import to standard error.
final class ImportReport {
    /// The interval of progress lines when there is no terminal for the progress bar.
    private static let logInterval = Duration.seconds(10)

    private let isDryRun: Bool
    private let bar = ProgressBar()
    private var nextLogAt = ContinuousClock.now + ImportReport.logInterval
    private var writtenCount = 0
    private var alreadyPresentCount = 0
    private var expiredCount = 0
    /// The number of keys that were skipped because they exist with a different value.
    private(set) var conflictCount = 0
    private(set) var failedCount = 0

    private var totalCount: Int { writtenCount + alreadyPresentCount + expiredCount + conflictCount + failedCount }

    init(isDryRun: Bool) { self.isDryRun = isDryRun }

    /// Quotes a key on one line. The key may be invalid or of any length.
    static func quoted(_ key: [UInt8]) -> String {
        let shownBytes = key.prefix(2 * Key.maximumLength)
        let text =
            isUTF8(key)
            ? String(decoding: shownBytes, as: UTF8.self)
            : shownBytes.map { $0 < 0x80 ? String(Unicode.Scalar($0)) : "\\x\(String($0, radix: 16))" }.joined()
        return "\"\(Terminal.printable(text))\(shownBytes.count < key.count ? "..." : "")\""
    }

    func warn(_ subject: String, _ message: String) { note("warning: \(subject): \(message)") }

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
        bar.show(isDryRun ? "checking" : "importing", UInt64(totalCount), of: 0)
        guard ContinuousClock.now >= nextLogAt else { return }
        nextLogAt = .now + Self.logInterval
        if !Terminal.Stream.error.isTerminal { note("\(totalCount) entries processed") }
    }

    func printTotals() {
        var text =
            "\(writtenCount) \(isDryRun ? "would be written" : "written"), \(alreadyPresentCount) already present"
        for (count, label) in [(expiredCount, "expired"), (conflictCount, "skipped"), (failedCount, "failed")]
        where count > 0 {
            text += ", \(count) \(label)"
        }
        note(text)
    }

    /// Throws if any entry failed or was skipped because of a conflict. Prints `warning` if there were no entries.
    func requireComplete(ifEmpty warning: String) throws(CommandFailure) {
        if totalCount == 0 { note("warning: \(warning)") }
        guard failedCount == 0 else {
            throw CommandFailure(.error, "some entries cannot be imported; they are listed above")
        }
        guard conflictCount == 0 else {
            throw CommandFailure(
                .preconditionFailed,
                "skipped \(counted(conflictCount, "existing key")); use --overwrite to replace existing values")
        }
    }

    private func note(_ line: String) {
        bar.erase()
        Terminal.printDiagnostic(Terminal.printable(line))
    }
}
