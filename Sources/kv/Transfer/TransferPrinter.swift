import KVSystem
import Synchronization

/// Shows the events of a transfer on standard error.
final class TransferPrinter: Sendable {
    private struct State {
        var bar = ProgressBar()
        var nextLogAt = ContinuousClock.now + TransferPrinter.logInterval
    }

    static let shared = TransferPrinter()
    /// The interval of an import's progress lines when there is no terminal for the progress bar.
    private static let logInterval = Duration.seconds(10)

    private let isTerminal = Terminal.Stream.error.isTerminal
    private let state = Mutex(State())

    func show(_ event: TransferEvent) {
        state.locked { state in
            switch event {
            case .progress(let stage, let done, let total):
                state.bar.show(stage.description, done, of: total ?? 0)
                guard !isTerminal, stage == .importing || stage == .checking, .now >= state.nextLogAt else { return }
                state.nextLogAt = .now + Self.logInterval
                Output.note("\(done) entries processed")
            case .progressEnded:
                state.bar.erase()
                state.bar = ProgressBar()
            case .note(let message):
                state.bar.erase()
                Output.note(message)
            case .warning(let message):
                state.bar.erase()
                Output.note("warning: \(message)")
            }
        }
    }
}

extension ChangeSummary {
    func print() {
        var table = Table("change", "keys", "examples")
        for row in rows { table.add(row.change, String(row.count), row.examples) }
        table.print()
    }
}

extension Retry {
    /// Like `run`, but for long waits. It prints the failure's message to standard error whenever that message changes.
    func runReportingWaits<Response>(_ attempt: () async throws -> Response) async throws -> Response {
        var lastReportedMessage: String?
        return try await run {
            "timed out: \($0)"
        } _: {
            do {
                return try await attempt()
            } catch let failure as CommandFailure where failure.isTransient {
                if lastReportedMessage != failure.message { Output.note("waiting: \(failure.message)") }
                lastReportedMessage = failure.message
                throw failure
            }
        }
    }
}
