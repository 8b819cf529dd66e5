package import Foundation
import KVMeasure

extension CompareReport {
    /// The conclusions and every round's results as one JSON object. Metrics that were not measured are omitted, and
    /// `recommended` is null if no backend is ranked.
    package func json() throws -> Data {
        func byMetric(_ value: (CompareMetric) -> Any?) -> [String: Any] {
            CompareMetric.allCases.reduce(into: [:]) { $0[$1.rawValue] = value($1) }
        }
        func configuration(_ candidate: CompareCandidate) throws -> Any {
            try JSONSerialization.jsonObject(with: Data(candidate.configuration.utf8))
        }
        let whole = { (value: Double) in Int64(exactly: value.rounded()) ?? 0 }
        let backends = try rows.map { row -> [String: Any] in
            var durability = ["status": row.durability.status]
            durability["reason"] = CompareExclusion(row)?.text
            return [
                "name": row.candidate.name, "backend": try configuration(row.candidate),
                "ranked": row.durability.isEstablished, "durability": durability,
                "median": byMetric { row.median($0).map(whole) }, "rounds": byMetric { row.samples[$0]?.map(whole) },
            ]
        }
        let recommended = try choice.map { choice -> [String: Any] in
            ["name": choice.name, "backend": try configuration(choice), "reason": recommendation]
        }
        let workload = [
            "keys": keys, "bytes": bytes, "deleted_keys": deletedKeys, "read_percent": plan.readPercent,
            "rounds": plan.rounds, "batch_size": batchSize,
        ]
        let document: [String: Any] = [
            "machine": Dictionary(machine) { _, last in last }, "workload": workload, "backends": backends,
            "best": byMetric(best), "recommended": recommended.map { $0 as Any } ?? NSNull(),
            "warnings": warnings + exclusionNotes,
        ]
        return try JSONSerialization.data(withJSONObject: document, options: [.sortedKeys, .withoutEscapingSlashes])
    }
}
