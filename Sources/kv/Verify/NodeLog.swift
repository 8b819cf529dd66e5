import FoundationEssentials
import KVProtocols
import KVServer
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
        // Only the lines about corruption have a code.
        let isCorruption = LogLine.hasField(ReasonCode.logField, in: line)
        state.locked { state in
            state.lines = Array(state.lines.suffix(NodeLog.maximumLineCount - 1)) + [printableLine]
            if isCorruption, state.corruption == nil { state.corruption = printableLine }
        }
    }
}
