/// Parses server-sent events in the form that this store's servers write: one `data` line, no retry times.
package struct EventParser {
    package struct Event: Hashable, Sendable {
        package var name = ""
        package var data: [UInt8] = []
        /// The ID of the last message that had one.
        package var id: String?

        package init(name: String = "", data: [UInt8] = [], id: String? = nil) {
            self.name = name
            self.data = data
            self.id = id
        }
    }

    /// The maximum message length in bytes, which fits a 64 MiB value in base64.
    package static let maximumLength = 100 << 20

    private var line: [UInt8] = []
    private var event = Event()
    private var id: String?

    /// Returns the events that these bytes complete, or `nil` if a line exceeds `maximumLength`.
    package mutating func take(_ bytes: some Sequence<UInt8>) -> [Event]? {
        var events: [Event] = []
        for byte in bytes {
            guard byte == UInt8(ascii: "\n") else {
                guard line.count < EventParser.maximumLength else { return nil }
                line.append(byte)
                continue
            }
            if line.isEmpty {
                if !event.name.isEmpty {
                    event.id = id
                    events.append(event)
                }
                event = Event()
            } else {
                takeLine()
            }
            line.removeAll(keepingCapacity: true)
        }
        return events
    }

    private mutating func takeLine() {
        guard let colon = line.firstIndex(of: UInt8(ascii: ":")), colon > 0 else { return }
        var value = line[(colon + 1)...]
        if value.first == UInt8(ascii: " ") { value = value.dropFirst() }
        switch String(decoding: line[..<colon], as: UTF8.self) {
        case "event": event.name = String(decoding: value, as: UTF8.self)
        case "data": event.data = Array(value)
        case "id": id = String(decoding: value, as: UTF8.self)
        default: break
        }
    }
}
