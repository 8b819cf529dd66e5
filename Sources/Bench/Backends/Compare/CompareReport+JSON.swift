package import FoundationEssentials
import KVMeasure
import KVProtocols

extension CompareReport {
    /// The conclusions and every round's results as one JSON object. Metrics that were not measured are omitted, and
    /// `recommended` is null if no backend is ranked.
    package func json() throws -> Data {
        func byMetric<Value>(_ value: (CompareMetric) -> Value?) -> [String: Value] {
            CompareMetric.allCases.reduce(into: [:]) { $0[$1.rawValue] = value($1) }
        }
        let toInteger = { (value: Double) in Int64(exactly: value.rounded()) ?? 0 }
        let backends = rows.map { row in
            var durability = ["status": row.durability.status]
            durability["reason"] = CompareExclusion(row)?.text
            return CompareDocument.Row(
                name: row.candidate.name, backend: CompareDocument.Backend(row.candidate),
                ranked: row.durability.isKnownDurable, durability: durability,
                mean: byMetric { $0 == .cluster ? row.result($0).map(toInteger) : nil },
                median: byMetric { row.median($0).map(toInteger) }, rounds: byMetric { row.samples[$0]?.map(toInteger) }
            )
        }
        let workload = [
            "keys": keyCount, "bytes": totalBytes, "deleted_keys": deletedKeyCount, "read_percent": plan.readPercent,
            "rounds": plan.rounds, "batch_size": batchSize,
        ]
        let recommended = recommendedBackend.map {
            CompareDocument.Recommendation(name: $0.name, backend: CompareDocument.Backend($0), reason: recommendation)
        }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return try encoder.encode(
            CompareDocument(
                machine: Dictionary(machine) { _, last in last }, workload: workload, backends: backends,
                best: byMetric(best), recommended: .some(recommended), warnings: warnings + exclusionNotes))
    }
}

private struct CompareDocument: Encodable {
    struct Backend: Encodable {
        let type: String
        let library: String?
        let path = CompareCandidate.examplePath
        let options: [String: EncodedOption]?

        init(_ candidate: CompareCandidate) {
            type = candidate.type
            library = candidate.library
            options = candidate.options.isEmpty ? nil : candidate.options.mapValues(EncodedOption.init)
        }
    }

    struct Row: Encodable {
        let name: String
        let backend: Backend
        let ranked: Bool
        let durability: [String: String]
        let mean: [String: Int64]
        let median: [String: Int64]
        let rounds: [String: [Int64]]
    }

    struct Recommendation: Encodable {
        let name: String
        let backend: Backend
        let reason: String
    }

    let machine: [String: String]
    let workload: [String: Int]
    let backends: [Row]
    let best: [String: [String]]
    /// The recommendation. The inner `nil` is encoded as null, whereas the outer `nil` would omit the field.
    let recommended: Recommendation??
    let warnings: [String]
}
