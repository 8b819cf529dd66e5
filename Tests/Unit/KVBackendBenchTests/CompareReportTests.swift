import Foundation
import FoundationXML
import KVBackendBench
import KVProtocols
import KVTestSupport
import Testing

@Suite struct CompareReportTests {
    private static let odd = "<b>&\"a-plugin-with-a-long-name"

    /// The values are chosen, not measured. Many have the widest form of their column.
    private func report(plugin durability: CompareDurability = .passed, rows kept: Range<Int> = 0..<3) throws
        -> CompareReport
    {
        let plugin = CompareCandidate(
            name: Self.odd, type: "plugin", library: "/opt/\"x\"\u{1B}.so",
            options: ["cache": .integer(5), "fast": .boolean(true)])
        let metrics: [(CompareCandidate, [Double])] = [
            (CompareCandidate(name: "lmdb", type: "lmdb"), [2e6, 999_600, 900, 999_900, 262, 1_048_000, 0, 1e6, 3e5]),
            (plugin, [2e5, 9e6, 999_900, 9e5, 1.2e6, 9e6, 1_048_000, 999_900, 9e5]),
            (CompareCandidate(name: "file", type: "file"), [1e5, 4e3, 999_900, 9e7, 99_999, 1_048_000, 9e6, 2e6, 3e4]),
        ]
        let rows = metrics[kept].map { candidate, values in
            var row = CompareRow(candidate)
            if candidate.library != nil { row.durability = durability }
            for _ in 0..<3 { row.add(Dictionary(uniqueKeysWithValues: zip(CompareMetric.allCases, values))) }
            if row.durability.isKnownDurable { row.samples[.cluster] = [0.02, 0.02, 0.05].map { $0 * values[8] } }
            return row
        }
        let data = try CompareData(sizes: [100, 4096], keys: 200)
        return try #require(
            CompareReport(plan: ComparePlan(), data: data, rows: rows, machine: [("<os>", "<1>")], warnings: ["<w>"]))
    }

    @Test func `the text fits 80 columns and names winners and ties`() throws {
        let report = try report()
        let lines = report.text.split(separator: "\n")
        #expect(lines.dropLast().allSatisfy { $0.count <= 80 }, "\(report.text)")
        #expect(report.text.replacing("\n", with: " ").hasPrefix(report.recommendation))
        #expect(lines[4].split(separator: " ") == ["lmdb", "9.00k", "33%"])
        #expect(lines.contains("200 keys with random values of 100 B and 4 KiB; 5 rounds."))
        let lmdb = try #require(lines.last { $0.hasPrefix("lmdb  ") }).split(separator: " ").joined(separator: " ")
        #expect(lmdb == "lmdb 2.00M 1.00M 900 ns 1,000 µs 262 1023 KiB 0 B 1.00 ms")
        #expect(
            report.findings.joined(separator: " ") == """
                lmdb is best at reads, read p99 and bytes per key. \(Self.odd) is best at writes. lmdb and \(Self.odd) \
                tie for best at write p99 and memory. lmdb and file tie for best at space after deletes. All tie on \
                open time.
                """)
        #expect(
            report.recommendation
                == "Use \(Self.odd): with 90% reads, its cluster serves 27.0k operations/s. It is the fastest.")
    }

    @Test func `the configuration is JSON with the user's library and options`() throws {
        let report = try report()
        let line = try #require(report.text.split(separator: "\n").last)
        #expect(!line.contains("\u{1B}"))
        let backend = try JSON(Array("{\(line)}".utf8))["backend"]
        #expect(backend["type"].string == "plugin" && backend["library"].string == "/opt/\"x\"\u{1B}.so")
        #expect(backend["options"] == .object(["cache": .number(5), "fast": .boolean(true)]))
        let json = try JSON(Array(report.json()))
        #expect(json["recommended"]["backend"] == backend)
        #expect(json["best"]["memory_bytes"].strings == ["lmdb", Self.odd])
        #expect(json["backends"].list[0]["median"]["disk_bytes_per_key"].integer == 262)
        #expect(json["backends"].list[0]["rounds"]["open_ns"].list.count == 3)
        #expect(json["backends"].list[0]["median"]["mixed_per_second"].integer == 300_000)
        #expect(json["backends"].list[0]["mean"]["cluster_per_second"].integer == 9000)
        #expect(json["workload"]["deleted_keys"].integer == 180)
    }

    @Test(arguments: [
        (
            CompareDurability.failed("key <b> is\n  trace\n  missing\u{1B}"), "failed",
            "power cuts: key <b> is missing\\u{1b}."
        ),
        (.notDurable, "not_durable", "it declares that it is not durable."),
        (.notChecked("no ptrace"), "not_checked", "the durability check could not run: no ptrace."),
    ])
    func `every format marks a plugin that is not known to be durable`(
        durability: CompareDurability, status: String, reason: String
    ) throws {
        let report = try report(plugin: durability)
        let command = #"kv backend verify --plugin '/opt/"x"\u{1b}.so' --option cache=5 --option fast=true"#
        let text = report.text.replacing("\n", with: " ")
        #expect(text.contains("\(Self.odd)* ") && text.contains(reason) && text.contains(command), "\(report.text)")
        #expect(!text.contains("Writes are synced") && !text.contains("\u{1B}"))
        #expect(!report.findings.joined().contains(Self.odd) && !report.findings.joined().contains("All tie"))
        #expect(report.recommendation.hasPrefix("Use lmdb: with 90% reads, its cluster serves 9.00k operations/s."))
        #expect(report.recommendation.hasSuffix("It is the fastest of the ranked backends."))

        let json = try JSON(Array(report.json()))
        let plugin = json["backends"].list[1]
        #expect(json["backends"].list.map { $0["ranked"].boolean } == [true, false, true])
        #expect(plugin["durability"]["status"].string == status && plugin["median"]["writes_per_second"] != .null)
        #expect(plugin["durability"]["reason"].string?.contains(reason) == true)
        #expect(json["best"]["writes_per_second"].strings == ["lmdb"] && json["recommended"]["name"].string == "lmdb")
        #expect(json["warnings"].strings.last?.hasSuffix(command) == true)

        let page = report.html.replacing("<!doctype html>", with: "").replacing(#/<meta [^>]*>/#, with: "")
        for document in [page, report.svg] {
            #expect(XMLParser(data: Data(document.utf8)).parse())
            #expect(document.contains("…*</text>") && document.contains("kv backend verify"))
            #expect(!document.contains("<b>") && !document.contains("Writes are synced"))
        }
        let bars = report.svg.matches(of: #/<rect class="(best|rest)"/#).map { String($0.1) }
        #expect(stride(from: 1, to: 9 * 3, by: 3).allSatisfy { bars[$0] == "rest" })
    }

    @Test func `the only durable backend is recommended without being called the fastest`() throws {
        let report = try report(plugin: .failed("lost"), rows: 1..<3)
        #expect(
            report.recommendation == "Use file: with 90% reads, its cluster serves 900 operations/s. "
                + "It is the only one of these known to be durable.")
        #expect(report.findings.isEmpty)
    }

    @Test func `without a durable backend there is no recommendation or configuration`() throws {
        let report = try report(plugin: .notChecked("no ptrace"), rows: 1..<2)
        #expect(report.recommendedBackend == nil && !report.svg.contains(#"class="best""#))
        for document in [report.text, report.html] {
            #expect(document.contains("No backend is recommended") && !document.contains("data/worker1"))
        }
        let json = try JSON(Array(report.json()))
        #expect(json["recommended"] == .null && json["best"]["reads_per_second"] == .list([]))
    }

    @Test func `the HTML report starts with the recommendation and the chart, and is well-formed`() throws {
        let report = try report()
        let page = report.html.replacing("<!doctype html>", with: "").replacing(#/<meta [^>]*>/#, with: "")
        for document in [page, report.svg] {
            #expect(XMLParser(data: Data(document.utf8)).parse())
            #expect(!document.contains("<b>") && !document.contains("<script") && !document.contains("href"))
        }
        #expect(page.contains("</h1>\n<p>Use "))
        #expect(page.contains("It is the fastest.</p>\n<div class=\"scroll\">" + report.svg))
        let bars = report.svg.matches(of: #/class="(best|rest)" x="\d+" y="\d+" width="(\d+)"/#)
        #expect(bars.count == 9 * 3)
        #expect(bars.prefix(3).map { "\($0.1) \($0.2)" } == ["rest 83", "best 250", "rest 8"])
        #expect(bars[3..<6].map { "\($0.1) \($0.2)" } == ["best 250", "rest 25", "rest 12"])
    }
}
