internal import Logging

/// Reports the problems of background tasks, which have no caller to throw them to.
package struct ClientLog: Sendable {
    private let write: @Sendable (String) -> Void

    /// By default, writes to a logger with the label `kvstore`.
    package init(_ write: (@Sendable (String) -> Void)? = nil) {
        self.write = write ?? { Logger(label: "kvstore").warning("\($0)") }
    }

    /// Escapes control characters, because the message can contain keys and a server's text.
    func warn(_ message: String) {
        let parts: [String] = message.unicodeScalars.map {
            $0.properties.generalCategory == .control ? $0.escaped(asASCII: true) : String($0)
        }
        write(parts.joined())
    }
}
