import Glibc
import Logging
import NIOCore
import Synchronization

@testable import KVTransport
import KVPeers

/// Host names whose addresses a test decides. A lookup that hangs completes once the test changes the name's entry.
final class TestNames: Sendable {
    enum Entry: Sendable, Equatable {
        case at(String)
        case unknown
        case hangs
    }

    private let entries = Mutex<[String: Entry]>([:])
    private let asked = Mutex<[String: Int]>([:])

    init(_ entries: [String: Entry]) { self.entries.withLock { $0 = entries } }

    subscript(name: String) -> Entry {
        get { entries.withLock { $0[name] ?? .unknown } }
        set { entries.withLock { $0[name] = newValue } }
    }

    /// The number of lookups of a name, including those in progress.
    func count(_ name: String) -> Int { asked.withLock { $0[name] ?? 0 } }

    func lookUp(_ name: String) -> PeerResolver.Resolution {
        asked.withLock { $0[name, default: 0] += 1 }
        while true {
            switch self[name] {
            case .at(let address):
                return PeerResolver.parseIPAddress(address).map { .found([$0]) } ?? .failed("no address")
            case .unknown: return .failed("name or service not known")
            // Stands in for a system call that blocks.
            case .hangs: usleep(1_000)
            }
        }
    }
}

/// The messages logged at level `notice` and above.
struct LogLines: LogHandler {
    private final class Lines: Sendable {
        let lines = Mutex<[String]>([])
    }

    private let kept = Lines()
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.notice

    var lines: [String] { kept.lines.withLock { $0 } }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let details = (event.metadata ?? [:]).sorted { $0.key < $1.key }.map { " \($0.key)=\($0.value)" }.joined()
        kept.lines.withLock { $0.append("\(event.level) \(event.message)\(details)") }
    }
}
