import KVProtocols
package import KVMeasure

/// The results of a benchmark that measures backends against their baselines, which are raw calls to the backends'
/// libraries.
package struct BenchReport: Sendable {
    /// The results of one contender (backend or baseline) in one cell (a combination of value size, mix and number of
    /// writers), with one result per round.
    package struct Row: Sendable {
        package let cell: BenchCell
        package let contender: String
        package fileprivate(set) var rounds: [BenchResult]

        /// Operations per second.
        package var rate: BenchSpread { BenchSpread(rounds.map(\.rate)) }
        /// CPU seconds per operation.
        package var cpuTimePerOperation: BenchSpread { BenchSpread(rounds.map(\.cpuTimePerOperation)) }

        /// The latencies of all rounds together.
        package var latency: LatencyHistogram {
            rounds.reduce(into: LatencyHistogram()) { $0.add($1.latency) }
        }

        /// Bytes written to disks for each byte of keys and values stored; `nil` when that was not measured.
        package var writeAmplification: Double? {
            var written: UInt64 = 0
            var stored: UInt64 = 0
            for round in rounds {
                guard let bytes = round.diskBytesWritten else { return nil }
                written += bytes
                stored += round.bytesSubmitted
            }
            return stored > 0 ? Double(written) / Double(stored) : nil
        }

        package var bytesOnDisk: Double? { BenchReport.median(rounds.map { $0.bytesOnDisk.map { Double($0) } }) }
        package var storedKeys: Double? { BenchReport.median(rounds.map { $0.storedKeys.map { Double($0) } }) }

        /// The median disk usage per key, in bytes; `nil` if a round left no keys.
        package var bytesPerKey: Double? {
            BenchReport.median(
                rounds.map { round in
                    guard let bytes = round.bytesOnDisk, let keys = round.storedKeys, keys > 0 else { return nil }
                    return Double(bytes) / Double(keys)
                })
        }

        package var privateMemoryGrowth: Double? {
            BenchReport.median(rounds.map { $0.privateMemoryGrowth.map { Double($0) } })
        }
        package var mappedMemoryGrowth: Double? {
            BenchReport.median(rounds.map { $0.mappedMemoryGrowth.map { Double($0) } })
        }
    }

    package let plan: BenchPlan
    package let contenders: [BenchContender]
    /// Names and values that describe the machine.
    package let machine: [(String, String)]
    /// The rows, in the order in which they were first measured.
    package private(set) var rows: [Row] = []

    package init(plan: BenchPlan, contenders: [BenchContender], machine: [(String, String)]) {
        self.plan = plan
        self.contenders = contenders
        self.machine = machine
    }

    /// Records one round's result.
    package mutating func add(_ result: BenchResult, _ cell: BenchCell, _ contender: String) {
        if let index = rows.firstIndex(where: { $0.cell == cell && $0.contender == contender }) {
            rows[index].rounds.append(result)
        } else {
            rows.append(Row(cell: cell, contender: contender, rounds: [result]))
        }
    }

    /// The cells, each once, in the order of the run.
    package var cells: [BenchCell] {
        var seen: Set<BenchCell> = []
        return rows.map(\.cell).filter { seen.insert($0).inserted }
    }

    /// The rows of a cell in the order of the contenders.
    package func rows(of cell: BenchCell) -> [Row] {
        contenders.compactMap { contender in
            rows.first { $0.cell == cell && $0.contender == contender.name }
        }
    }

    /// The time per operation as a multiple of the baseline's in the same round; `nil` without a baseline.
    package func timeRatio(_ row: Row) -> BenchSpread? {
        ratio(row) { result, base in result.rate > 0 ? base.rate / result.rate : nil }
    }

    /// The CPU time per operation as a multiple of the baseline's. It shows the overhead that remains when a backend
    /// and its baseline do the same disk I/O.
    package func cpuRatio(_ row: Row) -> BenchSpread? {
        ratio(row) { result, base in
            base.cpuTimePerOperation > 0 ? result.cpuTimePerOperation / base.cpuTimePerOperation : nil
        }
    }

    /// Returns the median and range of the per-round ratios. `divide` receives a round's result for `row`, and then the
    /// baseline's.
    private func ratio(_ row: Row, _ divide: (BenchResult, BenchResult) -> Double?) -> BenchSpread? {
        guard let name = contenders.first(where: { $0.name == row.contender })?.baseline,
            let base = rows.first(where: { $0.cell == row.cell && $0.contender == name })
        else { return nil }
        let ratios = zip(row.rounds, base.rounds).compactMap(divide)
        return ratios.isEmpty ? nil : BenchSpread(ratios)
    }

    private static func median(_ values: [Double?]) -> Double? {
        let measured = values.compactMap(\.self)
        return measured.count == values.count && !measured.isEmpty ? BenchSpread(measured).median : nil
    }

    static let purpose = """
        This report measures each backend's overhead against raw calls to its library. Ratios do not show which \
        backend is faster. To choose a backend, run: kv backend compare
        """

    /// The explanations that a reader needs to interpret the results.
    package var notes: [String] {
        [
            """
            Only backend calls are timed, not data generation. Each round repeats all measurements on fresh \
            stores. Backends alternate within each cell, in an order that changes every round. Results are \
            medians over \(plan.rounds) rounds, with the minimum and maximum in brackets; percentiles cover all \
            rounds.
            """,
            """
            Writers are concurrent callers, batched as a node batches them: with 64 writers, a batch has up to \
            64 operations. One thread applies the batches, and an operation's latency is that of its batch. With \
            1 writer, each batch has one operation. Every batch is durable when its call returns.
            """,
            "With n writers, reads and scans use n threads, up to twice the number of CPUs.",
            """
            Time and CPU ratios: the cost of an operation divided by the baseline's in the same round; below 1 \
            is cheaper than the baseline. CPU time is the calling thread's user and system time.
            """,
            """
            Written per byte (write amplification): the bytes that this process wrote to disk, as reported by \
            the kernel, divided by the bytes of keys and values stored. It excludes the file system's journal, \
            and is n/a where it cannot be measured.
            """,
            """
            Disk per key: allocated blocks divided by the keys stored at the end of the cell. A load ends when \
            its time is up, so a slower backend stores fewer keys, and its fixed overhead weighs more.
            """,
            "Memory: growth of resident memory during the cell; mapped memory is file-backed and reclaimable.",
        ] + plan.mixes.map { "\($0.rawValue): \($0.summary)." }
    }
}
