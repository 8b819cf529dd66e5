import FoundationEssentials
import Glibc
import KVMeasure

/// A line chart as SVG text.
struct CurvePlot {
    struct Curve {
        var name: String
        /// The (x, y) points, in ascending order of x.
        var points: [(Double, Double)]
    }

    let caption: String
    let horizontalLabel: String
    let curves: [Curve]
    /// The x value and the label of each tick on the horizontal axis. If `nil`, only the two ends are labelled.
    let horizontalTicks: [(Double, String)]?
    /// Whether the vertical axis is logarithmic.
    let isLogarithmic: Bool
    let formatTick: (Double) -> String

    private static let (left, top, width, height) = (70.0, 12.0, 700.0, 240.0)
    /// The names of the CSS variables that hold the curves' colours. The enclosing page defines them.
    private static let colourVariables = ["a", "b", "c", "d", "e"]

    var svg: String {
        let points = curves.flatMap(\.points)
        guard let minX = points.map(\.0).min(), let maxX = points.map(\.0).max(), let high = points.map(\.1).max(),
            let low = points.map(\.1).min(), high > 0
        else { return "" }
        let tickValues = verticalTicks(low, high)
        guard let axisMinimum = tickValues.first, let axisMaximum = tickValues.last else { return "" }
        let x = { (value: Double) in
            CurvePlot.left + (maxX > minX ? (value - minX) / (maxX - minX) : 0.5) * CurvePlot.width
        }
        let y = { (value: Double) -> Double in
            let fraction =
                isLogarithmic
                ? log10(value / axisMinimum) / log10(axisMaximum / axisMinimum)
                : (value - axisMinimum) / (axisMaximum - axisMinimum)
            return CurvePlot.top + (1 - fraction) * CurvePlot.height
        }
        var text = """
            <figure><figcaption>\(HTMLText.escape(caption))</figcaption>
            <svg viewBox="0 0 \(Self.coordinate(Self.left + Self.width + 110)) \(Self.coordinate(Self.top + Self.height + 44))" \
            role="img" aria-label="\(HTMLText.escape(caption))">

            """
        for tickValue in tickValues {
            let coordinate = Self.coordinate(y(tickValue))
            text +=
                "<line class=\"grid\" x1=\"\(Self.coordinate(Self.left))\" x2=\"\(Self.coordinate(Self.left + Self.width))\""
            text +=
                " y1=\"\(coordinate)\" y2=\"\(coordinate)\"/><text x=\"\(Self.coordinate(Self.left - 8))\" y=\"\(coordinate)\" dy=\"4\""
            text += " text-anchor=\"end\">\(HTMLText.escape(formatTick(tickValue)))</text>\n"
        }
        for (value, name) in horizontalTicks ?? [(minX, formatTick(minX)), (maxX, formatTick(maxX))]
        where minX...maxX ~= value {
            text += "<text x=\"\(Self.coordinate(x(value)))\" y=\"\(Self.coordinate(Self.top + Self.height + 18))\""
            text += " text-anchor=\"middle\">\(HTMLText.escape(name))</text>\n"
        }
        text +=
            "<text x=\"\(Self.coordinate(Self.left + Self.width / 2))\" y=\"\(Self.coordinate(Self.top + Self.height + 36))\""
        text += " text-anchor=\"middle\">\(HTMLText.escape(horizontalLabel))</text>\n"
        for (number, curve) in curves.enumerated() {
            let colour = "var(--\(Self.colourVariables[number % Self.colourVariables.count]))"
            let line = curve.points.map { "\(Self.coordinate(x($0.0))),\(Self.coordinate(y($0.1)))" }.joined(
                separator: " ")
            text += "<polyline class=\"curve\" style=\"stroke:\(colour)\" points=\"\(line)\"/>"
            let end = curve.points.last.map { y($0.1) } ?? 0
            text += "<text x=\"\(Self.coordinate(Self.left + Self.width + 8))\" y=\"\(Self.coordinate(end))\" dy=\"4\""
            text += " style=\"fill:\(colour)\">\(HTMLText.escape(curve.name))</text>\n"
        }
        return text + "</svg></figure>\n"
    }

    /// The ticks of the vertical axis, which enclose the lowest and the highest value: powers of ten, or five equal
    /// steps from zero.
    private func verticalTicks(_ low: Double, _ high: Double) -> [Double] {
        if !isLogarithmic {
            var step = 1.0
            while step * 50 < high { step *= 10 }
            while step * 10 < high { step *= 2 }
            while step * 5 < high { step *= 1.25 }
            return (0...5).map { Double($0) * step }
        }
        guard low > 0 else { return [] }
        var tickValues = [1.0]
        while tickValues[0] > low { tickValues.insert(tickValues[0] / 10, at: 0) }
        while tickValues.count > 1, tickValues[1] <= low { tickValues.removeFirst() }
        while tickValues[tickValues.count - 1] < high { tickValues.append(tickValues[tickValues.count - 1] * 10) }
        while tickValues.count > 1, tickValues[0] * 10 <= low { tickValues.removeFirst() }
        if tickValues.count == 1 { tickValues.append(tickValues[0] * 10) }
        return tickValues
    }

    private static func coordinate(_ value: Double) -> String { BenchFormat.decimals(value, 1) }
}
