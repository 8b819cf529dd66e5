import Foundation
import FoundationXML
import KVBackendBench
import KVBackends
import KVMeasure
import KVProtocols
import KVTestSupport
import Testing

@Suite struct BenchReportTests {
    /// Three contenders, one with a hostile name, in every cell of two sizes; rates are chosen, not measured.
    private static func report() throws -> BenchReport {
        var plan = BenchPlan()
        (plan.valueSizes, plan.rounds) = ([16, 1024], 3)
        let open: @Sendable (String) throws(StorageError) -> any BenchTarget = { _ throws(StorageError) in
            throw StorageError(.unsupported, "never opened")
        }
        let contenders = [
            BenchContender(name: "engine", baseline: "raw", summary: "a \"summary\" with <signs> & \\", open: open),
            BenchContender(name: "raw", baseline: nil, summary: "calls", open: open),
            BenchContender(name: "<b>&\"", baseline: "raw", summary: "hostile\u{7}", open: open),
        ]
        var report = BenchReport(plan: plan, contenders: contenders, machine: [("system", "test <1>")])
        for size in plan.valueSizes {
            for mix in plan.mixes {
                for writers in plan.writerCounts {
                    for round in 1...3 {
                        for (number, contender) in contenders.enumerated() {
                            var result = BenchResult()
                            result.operations = 1000 * round
                            result.seconds = Double(number + 1)
                            result.cpuSeconds = result.seconds / 2
                            result.latency.record(UInt64(1000 * round), count: 1000)
                            if mix == .load { (result.bytesSubmitted, result.diskBytesWritten) = (100, 250) }
                            report.add(result, BenchCell(valueBytes: size, mix: mix, writers: writers), contender.name)
                        }
                    }
                }
            }
        }
        return report
    }

    @Test("medians, spreads and ratios are computed from the rounds")
    func metrics() throws {
        let report = try BenchReportTests.report()
        let rows = report.rows(of: report.cells[0])
        #expect(rows[0].rate == BenchSpread([1000, 2000, 3000]))
        #expect(rows[0].rate.median == 2000)
        #expect(rows[2].rate.median == 2000.0 / 3)
        #expect(report.timeRatio(rows[0])?.median == 0.5)
        #expect(report.timeRatio(rows[2])?.median == 1.5)
        #expect(report.cpuRatio(rows[0])?.median == 0.5)
        #expect(report.timeRatio(rows[1]) == nil)
        #expect(rows[0].writeAmplification == 2.5)
        #expect(rows[0].latency.count == 3000)
        #expect(BenchSpread([4, 1, 2, 3]).median == 2.5)
    }

    @Test("unmeasured values are reported as not available")
    func missing() throws {
        let report = try BenchReportTests.report()
        let read = try #require(report.cells.first { $0.mix == .read })
        let row = try #require(report.rows(of: read).first)
        #expect(row.writeAmplification == nil)
        #expect(row.bytesOnDisk == nil)
        #expect(row.privateMemoryGrowth == nil)
        #expect(report.text.contains("n/a"))
    }

    @Test("the JSON is well-formed and has every cell")
    func json() throws {
        let report = try BenchReportTests.report()
        let parsed = try JSONSerialization.jsonObject(with: report.json()) as? [String: Any]
        let results = try #require(parsed?["results"] as? [[String: Any]])
        #expect(results.count == report.cells.count * 3)
        let names = Set(results.compactMap { $0["contender"] as? String })
        #expect(names == ["engine", "raw", "<b>&\""])
        #expect((results[0]["operations_per_second"] as? [String: Double])?["median"] == 2000)
        #expect((results[0]["time_ratio"] as? [String: Double])?["median"] == 0.5)
        #expect((results[0]["rounds_operations_per_second"] as? [Double]) == [1000, 2000, 3000])
        #expect(Set(results.compactMap { $0["mix"] as? String }).count == BenchMix.allCases.count)
        #expect((results[2]["operations_per_second"] as? [String: Double])?["median"] == 666.667)
        #expect(results[1]["time_ratio"] is NSNull)
        #expect(results[0]["disk_bytes"] is NSNull)
        let latency = try #require(results[0]["latency_ns"] as? [String: Any])
        #expect(latency.keys.sorted() == ["max", "p50", "p95", "p99", "p99.9"])
    }

    @Test("the HTML report is well-formed, self-contained and has every cell")
    func html() throws {
        let report = try BenchReportTests.report()
        let html = report.html
        // Apart from the doctype and the one tag that HTML leaves open, the report is XML.
        let xml = html.replacingOccurrences(of: "<!doctype html>", with: "")
            .replacing(#/<meta [^>]*>/#, with: "")
        let parser = XMLParser(data: Data(xml.utf8))
        #expect(parser.parse(), "\(String(describing: parser.parserError)) at line \(parser.lineNumber)")
        let withoutNamespace = html.replacing(#"xmlns="http://www.w3.org/2000/svg""#, with: "")
        #expect(!html.contains("<script") && !withoutNamespace.contains("http"))
        #expect(!html.contains("<b>"))
        for size in [16, 1024] {
            for mix in BenchMix.allCases { #expect(html.contains("<h3>\(mix.rawValue), values of \(size) bytes</h3>")) }
        }
        // Each size and mix has a chart and a table, with two bars and a row per contender and number of writers.
        #expect(html.components(separatedBy: "<svg").count - 1 == 2 * 6)
        #expect(html.matches(of: #/<rect class="(best|rest)"/#).count == 2 * report.rows.count)
        #expect(html.components(separatedBy: "<td>engine</td>").count - 1 == report.cells.count)
    }

    @Test("disk space is reported per stored key, with a pointer to kv backend compare")
    func bytesPerKey() throws {
        let directory = try TestDirectory()
        var plan = BenchRunnerTests.tinyPlan
        (plan.mixes, plan.valueSizes, plan.writerCounts, plan.rounds, plan.maximumOperationsPerCell) = (
            [.load], [100], [8], 1, 16
        )
        let contender = BenchContender(backend: try BackendRegistry.factory(type: "file"), baseline: nil)
        let report = try BenchRunner(plan, [contender], directory: directory.path).run()
        let result = try JSON(Array(report.json()))["results"].list[0]
        #expect(result["stored_keys"].integer == 16)
        #expect(try result["disk_bytes_per_key"].integer == #require(result["disk_bytes"].integer) / 16)
        #expect(report.text.contains("disk/key") && report.text.hasSuffix("kv backend compare\n"))
        #expect(report.html.contains("kv backend compare"))
    }

    @Test("the text report has a table for each size and mix")
    func text() throws {
        let text = try BenchReportTests.report().text
        for size in [16, 1024] {
            for mix in BenchMix.allCases { #expect(text.contains("\n\(mix.rawValue), values of \(size) bytes")) }
        }
    }
}
