import KVMeasure

/// A plot as SVG text: one row per backend or baseline on a logarithmic axis, with a marker for the median and a line
/// for the range.
///
/// The plot has markers instead of bars, because the length of a bar on a logarithmic axis means nothing.
package struct BenchPlot {
    struct Entry {
        var label: String
        /// The values, in ascending order. A line joins them all, and the value at index `markerIndex` is drawn as a
        /// marker.
        var values: [Double]
        var markerIndex: Int
        var isBaseline: Bool
        var tooltip: String
    }

    let caption: String
    let entries: [Entry]
    let format: (Double) -> String

    private static let labelWidth = 190.0
    private static let plotWidth = 430.0
    private static let rowHeight = 20.0
    private static let width = labelWidth + plotWidth + 40

    var svg: String {
        let values = entries.flatMap(\.values).filter { $0 > 0 }
        guard let low = values.min(), let high = values.max() else { return "" }
        let (first, last) = BenchPlot.exponentRange(low, high)
        let height = Double(entries.count) * BenchPlot.rowHeight + 30
        var text = """
            <figure><figcaption>\(HTMLText.escape(caption))</figcaption>
            <svg viewBox="0 0 \(BenchPlot.coordinate(BenchPlot.width)) \(BenchPlot.coordinate(height))" role="img" \
            aria-label="\(HTMLText.escape(caption))">

            """
        let x = { (value: Double) -> Double in
            let fraction = (BenchPlot.log10(value) - Double(first)) / Double(last - first)
            return BenchPlot.labelWidth + fraction * BenchPlot.plotWidth
        }
        for exponent in first...last {
            let position = BenchPlot.coordinate(x(BenchPlot.powerOfTen(exponent)))
            text +=
                "<line class=\"grid\" x1=\"\(position)\" x2=\"\(position)\" y1=\"4\" y2=\"\(BenchPlot.coordinate(height - 24))\"/>"
            text +=
                "<text class=\"tick\" x=\"\(position)\" y=\"\(BenchPlot.coordinate(height - 8))\" text-anchor=\"middle\">"
            text += "\(HTMLText.escape(format(BenchPlot.powerOfTen(exponent))))</text>\n"
        }
        for (row, entry) in entries.enumerated() {
            let y = BenchPlot.coordinate(Double(row) * BenchPlot.rowHeight + 14)
            let kind = entry.isBaseline ? "base" : "engine"
            text += "<g class=\"\(kind)\"><title>\(HTMLText.escape(entry.tooltip))</title>"
            text +=
                "<text class=\"name\" x=\"\(BenchPlot.coordinate(BenchPlot.labelWidth - 10))\" y=\"\(y)\" dy=\"4\" text-anchor=\"end\">"
            text += "\(HTMLText.escape(entry.label))</text>"
            let positiveValues = entry.values.filter { $0 > 0 }
            if let from = positiveValues.first, let to = positiveValues.last {
                text +=
                    "<line x1=\"\(BenchPlot.coordinate(x(from)))\" x2=\"\(BenchPlot.coordinate(x(to)))\" y1=\"\(y)\" y2=\"\(y)\"/>"
                let markerValue = entry.values[entry.markerIndex]
                if markerValue > 0 {
                    text += "<circle cx=\"\(BenchPlot.coordinate(x(markerValue)))\" cy=\"\(y)\" r=\"4\"/>"
                }
            }
            text += "</g>\n"
        }
        return text + "</svg></figure>\n"
    }

    /// Returns the exponents of the two powers of ten that enclose the values. The exponents differ by at least 1.
    private static func exponentRange(_ low: Double, _ high: Double) -> (Int, Int) {
        let first = Int(log10(low).rounded(.down))
        return (first, max(first + 1, Int(log10(high).rounded(.up))))
    }

    private static func coordinate(_ value: Double) -> String { BenchFormat.decimals(value, 1) }

    private static func powerOfTen(_ exponent: Int) -> Double {
        var value = 1.0
        for _ in 0..<abs(exponent) { value *= 10 }
        return exponent < 0 ? 1 / value : value
    }

    /// The decimal logarithm, which the standard library lacks. Accurate to a tenth of a pixel.
    private static func log10(_ value: Double) -> Double {
        let z = (value.significand - 1) / (value.significand + 1)
        var term = z
        var sum = 0.0
        for odd in stride(from: 1.0, through: 41.0, by: 2.0) {
            sum += term / odd
            term *= z * z
        }
        return (2 * sum + Double(value.exponent) * 0.693_147_180_559_945_3) / 2.302_585_092_994_045_7
    }
}
