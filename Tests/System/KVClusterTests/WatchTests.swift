import KVTestSupport
import Testing

/// `kv watch` through the controller, while nodes fail.
@Suite(.needsFullRun) struct WatchTests {
    @Test func `a watch never misses events silently while nodes are killed one at a time`() async throws {
        try await Cluster.with(.withoutMoves) { cluster in
            #expect(try await cluster.command("put", "watched/old", "before").status == 0)
            let url = "http://127.0.0.1:\(cluster.addresses.controller)"
            let watch = try TestProcess(
                cluster.executable, ["watch", "watched/", "--url", url], log: "\(cluster.directory)/watch")
            try await eventually("it watches") { watch.errors.contains("watching") }
            let keys = (0..<24).map { "watched/\($0)" }
            let victims = cluster.nodes.prefix(2)
            for (round, node) in victims.enumerated() {
                await cluster.kill(node)
                for key in keys {
                    try await eventually("\(key) is written") {
                        try await cluster.command("put", key, "\(round)").status == 0
                    }
                }
                try cluster.start(node)
                try await cluster.healthy()
            }
            for key in keys { #expect(try await cluster.command("del", key).status == 0) }
            try await eventually("all is told") {
                keys.allSatisfy { Self.told(watch.output)[$0]?.last == "deleted" }
            }
            // On a busy machine, two other nodes may become leader before the watch has reconnected. The first one's
            // writes may then be missing, and are reported as lost. `WatchingTests` has the cases in which none may be
            // missing.
            let isLossTold = watch.output.split(separator: "\n").contains("reset")
            for (key, values) in Self.told(watch.output) {
                // A write whose response was lost was repeated, and a reconnect may have delivered an event twice.
                let rounds = victims.indices.map { "\($0)" } + ["deleted"]
                let heard = Self.withoutRepeated(values)
                let expected = isLossTold ? rounds.filter(heard.contains) : rounds
                #expect(heard == expected && heard.last == "deleted", "\(key): \(values), \(watch.errors)")
            }
            #expect(await watch.stop(2) != 0)
        }
    }

    private static func told(_ output: String) -> [String: [String]] {
        var told: [String: [String]] = [:]
        for line in output.split(separator: "\n") where line != "reset" {
            let parts = line.split(separator: "\t").map(String.init)
            told[parts[1], default: []].append(parts[0] == "put" ? parts[2] : "deleted")
        }
        return told
    }

    /// Repeated events come from the last second, so they are a part of the list, in order.
    private static func withoutRepeated(_ values: [String]) -> [String] {
        var seen: [String] = []
        for value in values where !seen.contains(value) { seen.append(value) }
        return seen
    }
}
