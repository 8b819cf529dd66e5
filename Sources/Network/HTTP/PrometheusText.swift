internal import HTTPTypes
package import HummingbirdCore
package import KVProtocols
internal import NIOCore

/// Writes Prometheus' text exposition format, version 0.0.4.
package struct PrometheusText {
    private var text = ""

    package init() {}

    /// Writes the `HELP` and `TYPE` lines that begin a metric family.
    package mutating func family(_ name: String, _ help: String, _ type: String) {
        let help = help.replacing("\\", with: "\\\\").replacing("\n", with: "\\n")
        text += "# HELP \(name) \(help)\n# TYPE \(name) \(type)\n"
    }

    package mutating func sample(_ name: String, _ labels: String = "", _ value: some CustomStringConvertible) {
        text += labels.isEmpty ? "\(name) \(value)\n" : "\(name){\(labels)} \(value)\n"
    }

    package mutating func gauge(_ name: String, _ help: String, _ value: some CustomStringConvertible) {
        family(name, help, "gauge")
        sample(name, value)
    }

    package mutating func counter(_ name: String, _ help: String, _ value: some CustomStringConvertible) {
        family(name, help, "counter")
        sample(name, value)
    }

    package mutating func sample(_ name: String, _ value: some CustomStringConvertible) {
        text += "\(name) \(value)\n"
    }

    /// Writes the samples of one histogram, in seconds. Call `family` first.
    package mutating func histogram(_ name: String, _ labels: String = "", _ durations: DurationHistogram) {
        let bounds = durations.bounds.map { "\(Double($0) / 1e9)" } + ["+Inf"]
        var total: UInt64 = 0
        for (bound, count) in zip(bounds, durations.buckets) {
            total += count
            sample(name + "_bucket", (labels.isEmpty ? "" : labels + ",") + "le=\"\(bound)\"", total)
        }
        sample(name + "_sum", labels, Double(durations.sum) / 1e9)
        sample(name + "_count", labels, total)
    }

    /// Escapes `text` for use as the value of a label.
    package static func escaped(_ text: String) -> String {
        text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"").replacing("\n", with: "\\n")
    }

    package var response: Response {
        Response(
            status: .ok, headers: [.contentType: HTTPField.prometheus.value],
            body: ResponseBody(byteBuffer: ByteBuffer(string: text)))
    }
}
