package import KVConfiguration
import KVSecurity
package import Logging

/// Writes log records to standard error, one per line, as human-readable text or as JSON.
package struct ProcessLogHandler: LogHandler {
    package var logLevel: Logger.Level
    package var metadata: Logger.Metadata = [:]
    let format: LogConfiguration.Format

    init(_ configuration: LogConfiguration) {
        logLevel = Logger.Level(rawValue: configuration.level.rawValue) ?? .notice
        format = configuration.format
    }

    /// Creates a logger that uses this handler.
    package static func logger(_ configuration: LogConfiguration) -> Logger {
        Logger(label: "kv") { _ in ProcessLogHandler(configuration) }
    }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    package func log(event: LogEvent) {
        var fields = metadata
        if let more = event.metadata { fields.merge(more) { _, new in new } }
        if let error = event.error { fields["error"] = "\(error)" }
        let line = LogLine(
            time: WallClock.isoTimestamp(), level: event.level, message: event.message.description,
            fields: fields.sorted { $0.key < $1.key }.map { ($0.key, $0.value.description) })
        LogWriter.shared.write(line.bytes(in: format), isAudit: fields[AuditTrail.idField] != nil, format: format)
    }
}

/// One log record as text.
package struct LogLine {
    /// ISO 8601 in UTC with milliseconds.
    var time: String
    var level: Logger.Level
    var message: String
    var fields: [(name: String, value: String)]

    func bytes(in format: LogConfiguration.Format) -> [UInt8] { Array(((format == .json ? json : text) + "\n").utf8) }

    /// `TIME LEVEL message name=value name="value with spaces"`
    var text: String {
        var line = "\(time) \(level.rawValue.uppercased()) \(Terminal.printable(message))"
        for (name, value) in fields {
            let isPlain =
                !value.isEmpty && value.utf8.allSatisfy { $0 > 0x20 && $0 != 0x7F && $0 != UInt8(ascii: "\"") }
            line += " \(name)=" + Terminal.printable(isPlain ? value : Self.quotedForText(value))
        }
        return line
    }

    /// Quotes and escapes a value. Iterates over Unicode scalars, because a quote can combine with the following scalar
    /// into one `Character`.
    private static func quotedForText(_ value: String) -> String {
        "\"" + value.unicodeScalars.map { $0 == "\"" || $0 == "\\" ? "\\\($0)" : String($0) }.joined() + "\""
    }

    /// One JSON object: `time`, `level`, `message`, then the fields.
    var json: String {
        var jsonFields = [("time", time), ("level", level.rawValue), ("message", message)]
        for (name, value) in fields where !jsonFields.contains(where: { $0.0 == name }) {
            jsonFields.append((name, value))
        }
        return "{"
            + jsonFields.map { "\(LogLine.quotedForJSON($0)):\(LogLine.quotedForJSON($1))" }.joined(separator: ",")
            + "}"
    }

    private static func quotedForJSON(_ text: String) -> String {
        var result = "\""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"": result += "\\\""
            case "\\": result += "\\\\"
            case "\u{0}"..."\u{1F}", "\u{7F}":
                let digits = String(scalar.value, radix: 16)
                result += "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result + "\""
    }

    /// Whether a line that `text` or `json` wrote has the field.
    package static func hasField(_ name: String, in line: Substring) -> Bool {
        line.contains(line.hasPrefix("{") ? ",\"\(name)\":" : " \(name)=")
    }

    /// The level of a line that `text` or `json` wrote; `nil` for any other line.
    package static func level(of line: some StringProtocol) -> Logger.Level? {
        if line.hasPrefix("{\"time\":\"") {
            let parts = line.split(separator: "\"", maxSplits: 8, omittingEmptySubsequences: false)
            guard parts.count > 7, parts[5] == "level" else { return nil }
            return Logger.Level(rawValue: String(parts[7]))
        }
        let parts = line.split(separator: " ", maxSplits: 2)
        guard parts.count > 1, parts[0].hasSuffix("Z") else { return nil }
        return Logger.Level(rawValue: parts[1].lowercased())
    }
}
