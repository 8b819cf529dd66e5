import KVProtocols
import KVSecurity
import Logging
import Synchronization
import Testing

@Suite struct AuditLevelTests {
    private final class Lines: Sendable {
        let all = Mutex<[String]>([])
    }

    private struct Handler: LogHandler {
        let lines: Lines
        var logLevel = Logger.Level.critical
        var metadata: Logger.Metadata = [:]

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) { lines.all.withLock { $0.append(event.message.description) } }
    }

    @Test func `an audit line is written at any log level, and leaves the level unchanged`() {
        let lines = Lines()
        let logger = Logger(label: "audit") { _ in Handler(lines: lines) }
        _ = AuditTrail.log("token.add", target: "", token: nil, client: "127.0.0.1:1", outcome: .ok, to: logger)
        logger.error("other")
        #expect(lines.all.withLock { $0 } == ["audit"])
    }
}
