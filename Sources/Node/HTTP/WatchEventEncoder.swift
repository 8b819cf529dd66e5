internal import KVHTTP
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVSystem
internal import NIOCore
internal import Synchronization

/// Encodes the server-sent events of one watch: the changes and, periodically, the position from which the client can
/// resume.
final class WatchEventEncoder: Sendable {
    private let values: Bool
    private let reportsProgress: Bool
    /// Decides when the stream reports its position. It needs a lock because both the stream's task and its fast path
    /// (`WatchShortcut`) use it, one at a time.
    private let positions: Mutex<WatchPositions>

    init(values: Bool, reportsProgress: Bool, positions: WatchPositions) {
        self.values = values
        self.reportsProgress = reportsProgress
        self.positions = Mutex(positions)
    }

    /// Encodes the events for a report; `nil` if there is nothing to send yet.
    func text(of report: WatchReport) -> ByteBuffer? {
        var text = ByteBuffer()
        for (index, change) in report.changes.enumerated() {
            text.writeEvent(
                WatchEventEncoder.name(of: change.record),
                data: data(of: change, isLast: report.endsTransaction(at: index)))
        }
        if let mark = positions.locked({ $0.mark(after: report) }) { write(mark, to: &text) }
        return text.readableBytes > 0 ? text : nil
    }

    /// The last event of the stream, with the final position, so that the client resumes without repeated events.
    func finalEvent() -> ByteBuffer? {
        guard let mark = positions.locked({ $0.lastMark() }) else { return nil }
        var text = ByteBuffer()
        write(mark, to: &text)
        return text
    }

    private func write(_ mark: WatchPositions.Mark, to text: inout ByteBuffer) {
        let data: String = reportsProgress && mark.isBehind ? #"{"behind":true}"# : "{}"
        text.writeEvent(mark.isReset ? "reset" : "heartbeat", id: mark.id, data: Array(data.utf8))
    }

    private static func name(of record: Record) -> String {
        guard record.isTombstone else { return "put" }
        return record.expiresAt == 0 ? "delete" : "expire"
    }

    private func data(of change: ChosenChange, isLast: Bool) -> [UInt8] {
        var json = JSONWriter(capacity: change.key.bytes.count + (change.record.value?.count ?? 0) + 96)
        json.beginObject()
        json.name("key")
        json.string(utf8: change.key.bytes)
        json.record(change.record, withValue: values)
        if let transaction = change.transaction {
            json.name("transaction")
            json.string(transaction.description)
            json.name("last")
            json.boolean(isLast)
        }
        json.endObject()
        var line: [UInt8] = json.finishBytes()
        line.removeLast()  // Removes the trailing newline.
        return line
    }
}
