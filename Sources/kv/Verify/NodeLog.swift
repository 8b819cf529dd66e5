import FoundationEssentials
import KVServer
import Logging
import Synchronization

/// The output of the node that `kv backend verify` runs, across its restarts. Thread-safe.
final class NodeLog: Sendable {
    private static let maximumLineCount = 10
    private static let maximumLineLength = 600

    private let state = Mutex<(lines: [String], corruption: String?)>(([], nil))

    var lastLines: [String] { state.locked { $0.lines } }

    /// The first line that reported corruption or a quarantine. `/health` shows such problems only while they persist.
    var firstCorruptionLine: String? { state.locked { $0.corruption } }

    func append(_ line: Substring) {
        guard !line.isEmpty else { return }
        let printableLine = Terminal.printable(String(line.prefix(NodeLog.maximumLineLength)))
        let isCorruption = NodeLog.reportsCorruption(line)
        state.locked { state in
            state.lines = Array(state.lines.suffix(NodeLog.maximumLineCount - 1)) + [printableLine]
            if isCorruption, state.corruption == nil { state.corruption = printableLine }
        }
    }

    private static func reportsCorruption(_ line: Substring) -> Bool {
        guard let level = LogLine.level(of: line), level >= .warning else { return false }
        // Ignore the fields after the message, because they contain the user's paths.
        let message = line.split(separator: " ").prefix { !$0.contains("=") }
        return message.contains { $0.hasPrefix("corrupt") || $0.hasPrefix("quarantine") }
    }
}
