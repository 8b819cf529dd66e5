/// Parses server-sent events in the form that this store's servers write: each event has one `data` line, and no
/// `retry` field.
package struct EventParser {
    package struct Event: Hashable, Sendable {
        package var name = ""
        package var data: [UInt8] = []
        /// The last ID in the stream, from this event or an earlier one.
        package var id: String?

        package init(name: String = "", data: [UInt8] = [], id: String? = nil) {
            self.name = name
            self.data = data
            self.id = id
        }
    }

    /// The maximum length of a line, which fits a 64 MiB value in base64.
    package static let maximumLineBytes = 100 << 20

    private var line: [UInt8] = []
    private var event = Event()
    private var lastEventID: String?

    /// Returns the events that these bytes complete, or `nil` if a line exceeds `maximumLineBytes`.
    package mutating func parse(_ bytes: some Sequence<UInt8>) -> [Event]? {
        var events: [Event] = []
        for byte in bytes {
            guard byte == UInt8(ascii: "\n") else {
                guard line.count < EventParser.maximumLineBytes else { return nil }
                line.append(byte)
                continue
            }
            if line.isEmpty {
                if !event.name.isEmpty {
                    event.id = lastEventID
                    events.append(event)
                }
                event = Event()
            } else {
                parseLine()
            }
            line.removeAll(keepingCapacity: true)
        }
        return events
    }

    private mutating func parseLine() {
        guard let colon = line.firstIndex(of: UInt8(ascii: ":")), colon > 0 else { return }
        var value = line[(colon + 1)...]
        if value.first == UInt8(ascii: " ") { value = value.dropFirst() }
        switch String(decoding: line[..<colon], as: UTF8.self) {
        case "event": event.name = String(decoding: value, as: UTF8.self)
        case "data": event.data = Array(value)
        case "id": lastEventID = String(decoding: value, as: UTF8.self)
        default: break
        }
    }
}
