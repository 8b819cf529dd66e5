import KVMeasure

/// Panels of horizontal bars in two columns, as an SVG image that carries its own light and dark styles. Each panel has
/// a linear scale from zero.
struct BarChart {
    struct Bar {
        let label: String
        /// A suffix for the label, which is kept even if the label is truncated.
        let labelSuffix: String
        let value: Double
        /// The value as it is printed after the bar.
        let text: String
        let isHighlighted: Bool
    }

    struct Panel {
        let title: String
        /// Faint text after the title, such as "higher is better".
        let hint: String
        let bars: [Bar]
    }

    let caption: String
    /// Lines below the caption.
    let notes: [String]
    let panels: [Panel]
    /// Whether the first panel has a row to itself.
    let hasMainPanel: Bool

    private static let margin = 16
    private static let panelWidth = 430
    private static let labelWidth = 96
    private static let maximumLabelLength = 13
    private static let barWidth = 250.0
    private static let rowHeight = 21
    private static let noteHeight = 16
    private static let style = """
        .bars{font-family:system-ui,sans-serif;min-width:640px;--ink:#1b1f24;--faint:#59636e;--paper:#fff;\
        --best:#0b63c5;--rest:#afb8c1}
        @media(prefers-color-scheme:dark){.bars{--ink:#e6edf3;--faint:#9198a1;--paper:#0d1117;--best:#6cb6ff;\
        --rest:#4a525c}}
        .bars text{fill:var(--ink,#1b1f24);font-size:13px}.bars .title{font-size:14px;font-weight:600}
        .bars .hint{fill:var(--faint,#59636e);font-size:12px;font-weight:400}.bars .paper{fill:var(--paper,#fff)}
        .bars .best{fill:var(--best,#0b63c5)}.bars .rest{fill:var(--rest,#afb8c1)}
        """

    var svg: String {
        let panelHeight = (panels.map(\.bars.count).max() ?? 0) * BarChart.rowHeight + 40
        let width = 2 * (BarChart.panelWidth + BarChart.margin)
        let emptyCells: Int = hasMainPanel ? 1 : 0
        let captionY = (panels.count + emptyCells + 1) / 2 * panelHeight + BarChart.margin + 8
        let height = captionY + notes.count * BarChart.noteHeight + BarChart.margin
        let footer = ([caption] + notes).enumerated().map { index, line in
            let y = captionY + index * BarChart.noteHeight
            return "<text class=\"hint\" x=\"\(BarChart.margin)\" y=\"\(y)\">\(HTMLText.escape(line))</text>\n"
        }
        let panelGroups = panels.enumerated().map { index, panel in
            let cell = index == 0 ? 0 : index + emptyCells
            let x = BarChart.margin + cell % 2 * BarChart.panelWidth
            let y = BarChart.margin + cell / 2 * panelHeight
            return "<g transform=\"translate(\(x),\(y))\">\n\(draw(panel))</g>\n"
        }
        return """
            <svg xmlns="http://www.w3.org/2000/svg" class="bars" width="\(width)" height="\(height)" \
            viewBox="0 0 \(width) \(height)" role="img" aria-label="\(HTMLText.escape(caption))">
            <style>\(BarChart.style)</style>
            <rect class="paper" width="\(width)" height="\(height)"/>
            \(panelGroups.joined())\(footer.joined())</svg>

            """
    }

    private func draw(_ panel: Panel) -> String {
        let maximumValue = panel.bars.map(\.value).max() ?? 0
        let bars = panel.bars.enumerated().map { row, bar in
            let y = 24 + row * BarChart.rowHeight
            let length = max(1, maximumValue > 0 ? Int(bar.value / maximumValue * BarChart.barWidth) : 0)
            let availableLength = BarChart.maximumLabelLength - bar.labelSuffix.count
            let label =
                (bar.label.count > availableLength ? "\(bar.label.prefix(availableLength - 1))…" : bar.label)
                + bar.labelSuffix
            return """
                <g><title>\(HTMLText.escape("\(bar.label)\(bar.labelSuffix): \(bar.text)"))</title>\
                <text x="\(BarChart.labelWidth - 8)" y="\(y + 12)" text-anchor="end">\(HTMLText.escape(label))</text>\
                <rect class="\(bar.isHighlighted ? "best" : "rest")" x="\(BarChart.labelWidth)" y="\(y)" \
                width="\(length)" height="16"/>\
                <text x="\(BarChart.labelWidth + length + 6)" y="\(y + 12)">\(HTMLText.escape(bar.text))</text></g>

                """
        }
        return """
            <text class="title" y="14">\(HTMLText.escape(panel.title)) \
            <tspan class="hint" dx="4">\(HTMLText.escape(panel.hint))</tspan></text>
            \(bars.joined())
            """
    }
}
