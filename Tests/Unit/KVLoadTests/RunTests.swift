import Foundation
import FoundationXML
@testable import KVLoad
@testable import KVMeasure
import Synchronization
import Testing

/// Whole runs against a scripted server that speaks the Redis protocol.
@Suite(.timeLimit(.minutes(2))) struct RunTests {
    private func plan(_ endpoint: LoadEndpoint, _ mix: String = "get") throws -> LoadPlan {
        var plan = LoadPlan()
        (plan.endpoints, plan.target, plan.mix) = ([endpoint], .redis, try #require(LoadMix.preset(mix)))
        (plan.connectionCount, plan.threadCount, plan.recordCount, plan.valueBytes) = (8, 2, 300, 5)
        (plan.warmUpSeconds, plan.measurementSeconds, plan.timeoutSeconds) = (0, 1, 5)
        return plan
    }

    @Test func `every record is loaded once, then the operation mix is measured`() async throws {
        let server = ScriptedServer()
        let result = try await server.whileListening { endpoint in
            var plan = try plan(endpoint, "a")
            plan.warmUpSeconds = 1
            return try await LoadRun.perform(plan) { _ in }
        }
        #expect(result.loadingTally?.completedCount == 300)
        let (reads, writes) = (result.tally.latency(.read).count, result.tally.latency(.update).count)
        #expect(result.tally.failedCount == 0 && reads > 0 && writes > 0)
        #expect(server.sets.load(ordering: .relaxed) > 300 + Int(writes))
        #expect(
            result.tally.completedCount <= Int(reads + writes)
                && result.tally.completedPerSecond.reduce(0, +) == result.tally.completedCount)
        #expect(result.tally.sentPerServer == [Int(reads + writes)])
        let json = try JSONSerialization.jsonObject(with: LoadReport(result).json()) as? [String: Any]
        #expect(json?["done"] as? Int == result.tally.completedCount && json?["count"] as? Int == Int(reads + writes))
        for name in ["seed", "prefix", "warm_up_seconds", "timeout_seconds", "checks"] {
            #expect(json?[name] != nil, "\(name)")
        }
        #expect((json?["latency_ns"] as? [String: Any])?["p99.9"] as? Int ?? 0 > 0)
        let operations = json?["operations"] as? [String: [String: Any]]
        #expect((operations?["update"]?["latency_ns"] as? [String: Any])?["max"] as? Int ?? 0 > 0)
        #expect(result.invalidReason == nil)
        let report = LoadReport(result)
        #expect(json?["optimized"] as? Bool == false && report.text.contains("unoptimized"))
        #expect(report.text.contains("update") && report.html.contains("<polyline"))
        // Apart from the doctype and the one tag that HTML leaves open, the report is XML.
        let xml = report.html.replacingOccurrences(of: "<!doctype html>", with: "").replacing(
            #/<meta [^>]*>/#, with: "")
        let parser = XMLParser(data: Data(xml.utf8))
        #expect(parser.parse(), "\(String(describing: parser.parserError)) at line \(parser.lineNumber)")
        #expect(report.warnings.isEmpty, "\(report.warnings)")
    }

    @Test func `failures are counted by name and the load continues`() async throws {
        let exceptions = [5: "-MOVED 1 x:1\r\n", 6: "$4\r\n1234\r\n", 7: "nonsense\r\n", 8: "", 9: "$-1\r\n"]
        let server = ScriptedServer { number, _ in
            exceptions[number].map { $0.isEmpty ? .close : .text($0) } ?? .usual
        }
        let result = try await server.whileListening { endpoint in
            var plan = try plan(endpoint)
            (plan.preloadsRecords, plan.checksContent) = (false, true)
            return try await LoadRun.perform(plan) { _ in }
        }
        #expect(result.tally.failures["MOVED"] == 1)
        #expect(result.tally.failures["wrong: a value of 4 bytes"] == 1)
        #expect(result.tally.failures["connection closed"] == 1)
        #expect(result.tally.failures.keys.contains { $0.contains("reply starts with the unexpected byte") })
        #expect(result.tally.missingCount == 1 && result.tally.failedCount == 4)
        #expect(result.tally.completedCount > 20)
        #expect(LoadReport(result).warnings.count >= 5)
        #expect(
            result.invalidReason == "\(result.tally.wrongContentCount) responses were wrong"
                && result.tally.wrongContentCount == 2)
    }

    @Test func `wrong responses during warm-up abort the run`() async throws {
        await #expect(throws: LoadError.self) {
            let server = ScriptedServer { number, _ in number == 310 ? .text("$4\r\n1234\r\n") : .usual }
            try await server.whileListening { endpoint in
                var plan = try plan(endpoint)
                plan.warmUpSeconds = 1
                _ = try await LoadRun.perform(plan) { _ in }
            }
        }
        await #expect(throws: LoadError.self) {
            _ = try await LoadRun.perform(try plan(LoadEndpoint(host: "127.0.0.1", port: 1))) { _ in }
        }
    }

    @Test func `an unsolicited response is counted as wrong`() async throws {
        let server = ScriptedServer { number, _ in .text(number == 1 ? "+OK\r\n+OK\r\n" : "+OK\r\n") }
        let result = try await server.whileListening { endpoint in
            var plan = try plan(endpoint, "put")
            plan.preloadsRecords = false
            return try await LoadRun.perform(plan) { _ in }
        }
        #expect(result.tally.wrongContentCount == 1 && result.invalidReason == "1 responses were wrong")
    }

    @Test func `an outage that lasts until the end of the run shows as zero throughput`() async throws {
        let server = ScriptedServer { number, _ in number > 50 ? .vanish : .usual }
        let result = try await server.whileListening { endpoint in
            var plan = try plan(endpoint)
            (plan.preloadsRecords, plan.measurementSeconds) = (false, 3)
            return try await LoadRun.perform(plan) { _ in }
        }
        #expect(result.tally.completedPerSecond.count == 3 && result.tally.completedPerSecond.suffix(2) == [0, 0])
        #expect(result.tally.completedCount == 50 && result.tally.failures["connection closed"] == 8)
    }

    @Test func `a run without a completed operation is invalid`() async throws {
        let server = ScriptedServer { _, _ in .text("-LOADING Redis is loading\r\n") }
        let result = try await server.whileListening { endpoint in
            var plan = try plan(endpoint)
            plan.preloadsRecords = false
            return try await LoadRun.perform(plan) { _ in }
        }
        #expect(result.invalidReason == "no operation completed")
        #expect(LoadReport(result).text.contains("all"))
    }

    @Test func `the number and length of failure names are bounded`() {
        var tally = LoadTally(servers: 1)
        let long = String(repeating: "x", count: 1_000)
        for number in 0..<1_000 {
            tally.record(.read, .failed("\(number) \(long)"), latency: 1, second: 0)
        }
        var sum = LoadTally(servers: 1)
        for _ in 0..<3 { sum.add(tally) }
        #expect(sum.failedCount == 3_000 && sum.failures.count == 65)
        #expect(sum.failures.keys.allSatisfy { $0.count <= 80 })
    }

    @Test func `a wrong response is counted after the limit on failure names is reached`() {
        var tally = LoadTally(servers: 1)
        for number in 0..<100 { tally.record(.read, .failed("error \(number)"), latency: 1, second: 0) }
        tally.record(.read, .wrongContent("no value"), latency: 1, second: 0)
        var sum = LoadTally(servers: 1)
        for _ in 0..<3 { sum.add(tally) }
        #expect(tally.wrongContentCount == 1)
        #expect(sum.wrongContentCount == 3 && sum.failedCount == 303)
    }

    /// At 400 per second, a stall of half a second affects the 200 operations that become due during it. Each of them
    /// waits from its due time until the end of the stall.
    @Test func `latency during a server stall is measured from the scheduled time`() async throws {
        let server = ScriptedServer { number, _ in
            // No other connection gets a response either, because there is one thread.
            if number == 100 { usleep(500_000) }
            return .usual
        }
        let result = try await server.whileListening { endpoint in
            var plan = try plan(endpoint)
            (plan.rate, plan.preloadsRecords, plan.measurementSeconds) = (400, false, 2)
            return try await LoadRun.perform(plan) { _ in }
        }
        let latency = result.tally.latency(.read)
        #expect(result.tally.failedCount == 0)
        #expect(Int(latency.count) + result.tally.neverSentCount >= 799 && Int(latency.count) <= 800)
        #expect(latency.maximum >= 500_000_000)
        // 160 of 800 waited 100 ms or longer.
        #expect(latency.percentile(0.81) >= 100_000_000)
    }
}
