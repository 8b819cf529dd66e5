import KVMeasure

extension LoadReport {
    /// One page without scripts or external resources: the setup, the results, and plots of throughput and latency.
    package var html: String {
        let warnings = warnings.map { "<li>\(HTMLText.escape($0))</li>" }
        return HTMLText.page(
            title: "Cluster load test", colours: LoadReport.colours, style: LoadReport.style,
            body: """
                \(HTMLText.facts(facts))\(HTMLText.table(LoadReport.columns, rows))\
                <ul class="doubts">\(warnings.joined())</ul>
                \(ratePlot)\(latencyPlot)
                """)
    }

    private static let colours = (
        light: "--a:#0b63c5;--b:#a4540e;--c:#116329;--d:#6f42c1;--e:#7a828a",
        dark: "--a:#6cb6ff;--b:#e3a04f;--c:#57ab5a;--d:#b392f0;--e:#9198a1"
    )
    private static let style = """
        body{max-width:60rem}.doubts{color:var(--bad)}figure{margin:1rem 0}.curve{fill:none;stroke-width:2}
        """

    private var ratePlot: String {
        let points = result.tally.completedPerSecond.enumerated().map { (Double($0.offset + 1), Double($0.element)) }
        return CurvePlot(
            caption: "Operations per second", horizontalLabel: "seconds",
            curves: [CurvePlot.Curve(name: "all", points: points)], horizontalTicks: nil, isLogarithmic: false,
            formatTick: BenchFormat.number
        ).svg
    }

    /// Plots percentiles of latency. The horizontal axis is logarithmic in the fraction of slower operations: one in
    /// ten, one in a hundred, and so on.
    private var latencyPlot: String {
        let fractions = stride(from: 0.0, through: 4.0, by: 0.1).map { 1 - Self.powerOfTen(-$0) }
        let curves = LoadOperation.allCases.compactMap { operation -> CurvePlot.Curve? in
            let latency = result.tally.latency(operation)
            guard latency.count > 0 else { return nil }
            // Omit a percentile that is too high for the number of operations: p99.9 needs at least 1,000.
            let points = fractions.enumerated().filter { 1 - $0.element >= 1 / Double(latency.count) }.compactMap {
                index, fraction in
                result.percentile(fraction, latency).map { (Double(index) / 10, max(Double($0) / 1e6, 0.001)) }
            }
            return CurvePlot.Curve(name: operation.rawValue, points: points)
        }
        let ticks = [(0.3, "p50"), (1.0, "p90"), (2.0, "p99"), (3.0, "p99.9"), (4.0, "p99.99")]
        return CurvePlot(
            caption: "Latency in milliseconds", horizontalLabel: "percentile", curves: curves,
            horizontalTicks: ticks, isLogarithmic: true, formatTick: BenchFormat.number
        ).svg
    }

    private static func powerOfTen(_ exponent: Double) -> Double {
        // Rounds the exponent to a multiple of 0.1, which is precise enough. The factor below is 10^0.1.
        var value = 1.0
        for _ in 0..<Int((abs(exponent) * 10).rounded()) { value *= 1.258_925_411_794_167_2 }
        return exponent < 0 ? 1 / value : value
    }
}
