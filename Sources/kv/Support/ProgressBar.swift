import KVServer

/// Shows the progress of a long operation as a line on standard error that is redrawn in place. Shows nothing if
/// standard error is not a terminal. Not thread-safe.
final class ProgressBar {
    private static let width = 30
    /// The minimum time between updates within a stage.
    private static let minimumRedrawInterval = Duration.milliseconds(100)

    private let isEnabled = Terminal.Stream.error.isTerminal
    private var isDrawn = false
    private var lastDrawnAt: ContinuousClock.Instant?
    private let startedAt = ContinuousClock.now
    private var stage = ""

    /// Updates the bar. Cheap enough to call for each step.
    /// - Parameter total: 0 when it isn't known.
    func show(_ stage: String, _ done: UInt64, of total: UInt64) {
        draw(stage) { ProgressBar.line(stage, done, of: total, after: $0) }
    }

    /// Updates the bar for work that has no countable unit.
    /// - Parameter fraction: the completed part of the work, from 0 to 1.
    func show(_ stage: String, fraction: Double) { draw(stage) { _ in "\(ProgressBar.bar(fraction))  \(stage)" } }

    private func draw(_ stage: String, line: (_ elapsed: Duration) -> String) {
        guard isEnabled else { return }
        let now = ContinuousClock.now
        if let lastDrawnAt, now - lastDrawnAt < ProgressBar.minimumRedrawInterval, stage == self.stage { return }
        lastDrawnAt = now
        self.stage = stage
        isDrawn = true
        Terminal.write(Array("\r\u{1B}[K\(line(now - startedAt))".utf8), to: .error)
    }

    func erase() {
        guard isDrawn else { return }
        isDrawn = false
        Terminal.write(Array("\r\u{1B}[K".utf8), to: .error)
    }

    static func line(_ stage: String, _ done: UInt64, of total: UInt64, after time: Duration) -> String {
        let seconds = Double(time.milliseconds) / 1_000
        let rate = seconds > 0.2 ? "  \(UInt64(Double(done) / seconds))/s" : ""
        guard total > 0 else { return "\(stage) \(done)\(rate)" }
        return "\(stage) \(bar(min(1, Double(done) / Double(total))))  \(done) of \(total)\(rate)"
    }

    private static func bar(_ fraction: Double) -> String {
        let filled = Int(fraction * Double(width))
        let bar = String(repeating: "#", count: filled) + String(repeating: ".", count: width - filled)
        return "[\(bar)] \(Int(fraction * 100))%"
    }
}
