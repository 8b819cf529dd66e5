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
    private let includesValues: Bool
    private let reportsProgress: Bool
    /// Decides when the stream reports its position. It needs a lock because both the stream's task and its fast path
    /// (`WatchFastPath`) use it, one at a time.
    private let positionReporter: Mutex<WatchPositionReporter>

    init(includesValues: Bool, reportsProgress: Bool, positionReporter: WatchPositionReporter) {
        self.includesValues = includesValues
        self.reportsProgress = reportsProgress
        self.positionReporter = Mutex(positionReporter)
    }

    /// Encodes the events for a report; `nil` if there is nothing to send yet.
    func encodeEvents(of report: WatchReport) -> ByteBuffer? {
        var text = ByteBuffer()
        for (index, change) in report.changes.enumerated() {
            text.writeEvent(
                WatchEventEncoder.eventName(of: change.record),
                data: data(of: change, endsTransaction: report.endsTransaction(at: index)))
        }
        if let event = positionReporter.locked({ $0.positionEvent(after: report) }) { write(event, to: &text) }
        return text.readableBytes > 0 ? text : nil
    }

    /// The last event of the stream, with the final position, so that the client resumes without repeated events.
    func finalEvent() -> ByteBuffer? {
        guard let event = positionReporter.locked({ $0.finalPositionEvent() }) else { return nil }
        var text = ByteBuffer()
        write(event, to: &text)
        return text
    }

    private func write(_ event: WatchPositionReporter.PositionEvent, to text: inout ByteBuffer) {
        let data: String = reportsProgress ? #"{"behind":\#(event.isBehind)}"# : "{}"
        text.writeEvent(event.isReset ? "reset" : "heartbeat", id: event.id, data: Array(data.utf8))
    }

    private static func eventName(of record: Record) -> String {
        guard record.isTombstone else { return "put" }
        return record.expiresAt == 0 ? "delete" : "expire"
    }

    private func data(of change: ChosenChange, endsTransaction: Bool) -> [UInt8] {
        var json = JSONWriter(capacity: change.key.bytes.count + (change.record.value?.count ?? 0) + 96)
        json.beginObject()
        json.name("key")
        json.string(utf8: change.key.bytes)
        json.record(change.record, withValue: includesValues)
        if let transaction = change.transaction {
            json.name("transaction")
            json.string(transaction.description)
            json.name("last")
            json.boolean(endsTransaction)
        }
        json.endObject()
        var line: [UInt8] = json.finishBytes()
        line.removeLast()  // Removes the trailing newline.
        return line
    }
}
