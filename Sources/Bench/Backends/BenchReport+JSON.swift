package import FoundationEssentials
import KVMeasure

extension BenchReport {
    /// All results, including those of each round, as one JSON object. Durations are in nanoseconds.
    package func json() throws -> Data {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        encoder.keyEncodingStrategy = .convertToSnakeCase
        let document = ReportDocument(
            machine: Dictionary(machine) { _, last in last },
            plan: ReportDocument.Plan(
                rounds: plan.rounds, seconds: jsonNumber(plan.secondsPerCell),
                operations: OrNull(plan.maximumOperationsPerCell == .max ? nil : plan.maximumOperationsPerCell),
                keys: plan.maximumKeyCount,
                storeBytes: plan.maximumStoreBytes),
            notes: notes,
            contenders: contenders.map { ["name": $0.name, "baseline": $0.baseline, "summary": $0.summary] },
            results: cells.flatMap(rows(of:)).map(result))
        return try encoder.encode(document) + [UInt8(ascii: "\n")]
    }

    private func result(_ row: Row) -> ReportDocument.Result {
        let latency = row.latency
        var percentiles = ["p50": 0.5, "p95": 0.95, "p99": 0.99, "p99.9": 0.999].mapValues(latency.percentile)
        percentiles["max"] = latency.maximum
        return ReportDocument.Result(
            contender: row.contender, mix: row.cell.mix.rawValue, valueBytes: row.cell.valueBytes,
            writers: row.cell.writers,
            operationsPerSecond: spread(row.rate), timeRatio: spread(timeRatio(row)),
            processorNs: jsonNumber(row.cpuTimePerOperation.median * 1e9), processorRatio: spread(cpuRatio(row)),
            latencyNs: percentiles, writtenPerByte: jsonNumber(row.writeAmplification),
            diskBytes: jsonNumber(row.bytesOnDisk),
            storedKeys: jsonNumber(row.storedKeys), diskBytesPerKey: jsonNumber(row.bytesPerKey),
            ownMemoryBytes: jsonNumber(row.privateMemoryGrowth), mappedMemoryBytes: jsonNumber(row.mappedMemoryGrowth),
            roundsOperationsPerSecond: row.rounds.map { jsonNumber($0.rate) })
    }

    /// Rounds to three decimals. JSON has no infinite numbers, so they become null.
    private func jsonNumber(_ value: Double?) -> OrNull<Double> {
        OrNull(value.flatMap { Double(BenchFormat.decimals($0, 3)) })
    }

    private func spread(_ spread: BenchSpread?) -> OrNull<[String: OrNull<Double>]> {
        OrNull(
            spread.map {
                ["median": jsonNumber($0.median), "min": jsonNumber($0.lowest), "max": jsonNumber($0.highest)]
            })
    }
}

private struct ReportDocument: Encodable {
    struct Plan: Encodable {
        let rounds: Int
        let seconds: OrNull<Double>
        let operations: OrNull<Int>
        let keys, storeBytes: Int
    }

    struct Result: Encodable {
        let contender, mix: String
        let valueBytes, writers: Int
        let operationsPerSecond, timeRatio: OrNull<[String: OrNull<Double>]>
        let processorNs: OrNull<Double>
        let processorRatio: OrNull<[String: OrNull<Double>]>
        let latencyNs: [String: UInt64]
        let writtenPerByte, diskBytes, storedKeys, diskBytesPerKey, ownMemoryBytes, mappedMemoryBytes: OrNull<Double>
        let roundsOperationsPerSecond: [OrNull<Double>]
    }

    let machine: [String: String]
    let plan: Plan
    let notes: [String]
    let contenders: [[String: String?]]
    let results: [Result]
}

/// Encodes a missing value as null; the synthesized encoding would omit its field.
private struct OrNull<Value: Encodable>: Encodable {
    let value: Value?

    init(_ value: Value?) { self.value = value }

    func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
}
