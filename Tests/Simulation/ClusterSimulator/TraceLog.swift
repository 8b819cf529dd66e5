import Logging

/// Adds the product's log to the trace.
struct TraceLog: LogHandler {
    let name: String
    let time: Timeline
    var logLevel: Logger.Level
    var metadata = Logger.Metadata()

    static func logger(_ name: String, time: Timeline) -> Logger {
        Logger(label: name) { _ in TraceLog(name: name, time: time, logLevel: time.isTracing ? .debug : .critical) }
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        time.trace("\(name) log: \(event.message) \((event.metadata ?? [:]).map { "\($0)=\($1)" }.sorted())")
    }
}
