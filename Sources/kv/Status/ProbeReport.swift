import FoundationEssentials
import KVEssentials
import KVServer

/// The results of `kv status --probe`.
struct ProbeReport: Sendable {
    /// The result of one request, which is either a duration or an error.
    struct RequestResult: Encodable, Sendable {
        var milliseconds: Double?
        var error: String?

        init() {}

        init(since start: ContinuousClock.Instant) {
            milliseconds = (start.duration(to: .now) / .microseconds(100)).rounded() / 10
        }

        fileprivate var text: String { milliseconds.map { "\($0) ms" } ?? "failed" }

        private enum CodingKeys: String, CodingKey {
            case error
            case milliseconds = "duration_ms"
        }
    }

    /// The results of writing and reading a value of one size through one node.
    struct Row: Encodable, Sendable {
        let node: String
        let url: String
        let bytes: Int
        var write = RequestResult()
        var read = RequestResult()
    }

    let rows: [Row]

    var failedNodes: [String] {
        Set(rows.filter { $0.write.error != nil || $0.read.error != nil }.map(\.node)).sorted()
    }

    func print() {
        var table = Table("probe", "url", "value", "write", "read")
        var errors: [String] = []
        for row in rows {
            let size: String = Wording.bytes(row.bytes)
            table.add(row.node, row.url, size, row.write.text, row.read.text)
            for case let error? in [row.write.error, row.read.error] {
                let line: String = Terminal.printable("  \(row.node): \(error)")
                if !errors.contains(line) { errors.append(line) }
            }
        }
        table.print()
        errors.forEach(Output.line)
    }

    /// Inserts the field `probes` into `health`, the server's JSON health document. The document is not decoded,
    /// because this release may not know all its fields.
    func insertProbes(into health: [UInt8]) throws -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        let fields: [UInt8] = Array(health.prefix(health.lastIndex(of: UInt8(ascii: "}")) ?? 0))
        return fields + Array(#","probes":"#.utf8) + Array(try encoder.encode(rows)) + [UInt8(ascii: "}")]
    }
}
