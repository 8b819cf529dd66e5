import KVProtocols
import KVSystem

/// Prints the progress, problems and totals of an import to standard error.
final class ImportReport {
    /// The interval of progress lines when there is no terminal for the progress bar.
    private static let logInterval = Duration.seconds(10)

    private let isDryRun: Bool
    private let bar = ProgressBar()
    private var logAt = ContinuousClock.now + ImportReport.logInterval
    private var written = 0
    private var present = 0
    private var expired = 0
    private(set) var different = 0
    private(set) var failed = 0

    private var total: Int { written + present + expired + different + failed }

    init(isDryRun: Bool) { self.isDryRun = isDryRun }

    /// Quotes a key on one line. The key may be invalid or of any length.
    static func quoted(_ key: [UInt8]) -> String {
        let start = key.prefix(2 * Key.maximumLength)
        let text =
            isUTF8(key)
            ? String(decoding: start, as: UTF8.self)
            : start.map { $0 < 0x80 ? String(Unicode.Scalar($0)) : "\\x\(String($0, radix: 16))" }.joined()
        return "\"\(Terminal.printable(text))\(start.count < key.count ? "..." : "")\""
    }

    func warn(_ subject: String, _ message: String) { note("warning: \(subject): \(message)") }

    func fail(_ message: String) {
        failed += 1
        note("cannot import \(message)")
    }

    func add(_ outcome: ImportOutcome) {
        written += outcome.written
        present += outcome.present
        expired += outcome.expired
        different += outcome.different.count
        for key in outcome.different { note("skipped \(key): it exists with a different value") }
        for message in outcome.failures { fail(message) }
        bar.show(isDryRun ? "checking" : "importing", UInt64(total), of: 0)
        guard ContinuousClock.now >= logAt else { return }
        logAt = .now + Self.logInterval
        if !Terminal.Stream.error.isTerminal { note("\(total) entries processed") }
    }

    func printTotals() {
        var text = "\(written) \(isDryRun ? "would be written" : "written"), \(present) already present"
        for (count, label) in [(expired, "expired"), (different, "skipped"), (failed, "failed")] where count > 0 {
            text += ", \(count) \(label)"
        }
        note(text)
    }

    func requireComplete(ifEmpty warning: String) throws(CommandFailure) {
        if total == 0 { note("warning: \(warning)") }
        guard failed == 0 else {
            throw CommandFailure(.error, "some entries cannot be imported; they are listed above")
        }
        guard different == 0 else {
            throw CommandFailure(
                .preconditionFailed,
                "skipped \(counted(different, "existing key")); use --overwrite to replace existing values")
        }
    }

    private func note(_ line: String) {
        bar.end()
        Terminal.printDiagnostic(Terminal.printable(line))
    }
}
