// Measures a node inside a program. Run it on an idle machine with `make bench-library`.
//
//   kv-library-bench restarts [COUNT]   starts and stops a cluster of three nodes, and reports the process's resources
//   kv-library-bench calls [SECONDS]    compares the in-process client with the HTTP client over loopback
import Foundation
import KVClient
import KVProtocols
import KVStoreTesting

/// Test clusters have a shorter heartbeat interval by default.
let production: [String: OptionValue] = ["cluster.heartbeat_ms": 500]

struct Usage {
    let threads: Int
    let descriptors: Int
    let residentKiB: Int

    init() throws {
        // Otherwise the resident size includes free memory that glibc keeps for reuse.
        typealias Trim = @convention(c) (Int) -> Int32
        if let trim = dlsym(nil, "malloc_trim") { _ = unsafeBitCast(trim, to: Trim.self)(0) }
        let files = FileManager.default
        threads = try files.contentsOfDirectory(atPath: "/proc/self/task").count
        descriptors = try files.contentsOfDirectory(atPath: "/proc/self/fd").count
        let pages = try String(contentsOfFile: "/proc/self/statm", encoding: .utf8).split(separator: " ")[1]
        residentKiB = (Int(pages) ?? 0) * sysconf(Int32(_SC_PAGESIZE)) / 1_024
    }
}

func median(_ values: [Double]) -> Double { values.sorted()[values.count / 2] }

/// Returns the seconds until the first write succeeds, and then also exercises the other kinds of calls.
func exercise(_ cluster: TestCluster, since began: ContinuousClock.Instant) async throws -> Double {
    try await put(with: cluster.nodes[0].store, since: began)
    let seconds = (.now - began) / .seconds(1)
    _ = try await cluster.nodes[1].store.watch().first { $0 == .reset }
    try await put(with: cluster.store, since: began)
    return seconds
}

/// Repeats a write whose outcome is unknown, which is harmless because the value is the same.
func put(with store: StoreClient, since began: ContinuousClock.Instant) async throws {
    while true {
        do {
            try await store.put("key\(Int.random(in: 0..<1_000))", "value")
            return
        } catch {
            guard error.kind == .outcomeUnknown else { throw error }
            print("after \(.now - began): \(error)")
        }
    }
}

func measure(_ title: String, rounds: Int, _ round: () async throws -> Double) async throws {
    var starts: [Double] = []
    for number in 1...rounds {
        starts.append(try await round())
        guard number == rounds || number % max(1, rounds / 5) == 0 else { continue }
        // The HTTP client closes its connections in the background.
        try await Task.sleep(for: .milliseconds(200))
        let usage = try Usage()
        print(
            "\(title) \(number): \(usage.threads) threads, \(usage.descriptors) descriptors, \(usage.residentKiB) KiB")
    }
    print(String(format: "median start: %.3f s", median(starts)))
}

func restarts(_ rounds: Int) async throws {
    try await withTestCluster(settings: production) { cluster in
        try await measure("restart", rounds: rounds) {
            try await onEachNode(cluster.stop)
            let began = ContinuousClock.now
            try await onEachNode(cluster.start)
            return try await exercise(cluster, since: began)
        }
    }
    try await measure("new test cluster", rounds: rounds) {
        let began = ContinuousClock.now
        return try await withTestCluster { try await exercise($0, since: began) }
    }
}

func onEachNode(_ action: @escaping @Sendable (Int) async throws -> Void) async throws {
    try await withThrowingDiscardingTaskGroup { group in
        for index in 0..<3 { group.addTask { try await action(index) } }
    }
}

/// Operations per second.
func rate(_ store: StoreClient, tasks: Int, writes: Bool, seconds: Double) async throws -> Double {
    let (value, began) = ([UInt8](repeating: 120, count: 100), ContinuousClock.now)
    let done = try await withThrowingTaskGroup(of: Int.self) { group in
        for _ in 0..<tasks {
            group.addTask {
                var count = 0
                while .now - began < .seconds(seconds) {
                    let key = "key\(Int.random(in: 0..<1_000))"
                    if writes { try await store.put(key, value) } else { _ = try await store.get(key) }
                    count += 1
                }
                return count
            }
        }
        return try await group.reduce(0, +)
    }
    return Double(done) / ((.now - began) / .seconds(1))
}

func calls(seconds: Double) async throws {
    try await withTestCluster(settings: production) { cluster in
        // With the control ports, the HTTP client discovers the leaders, and sends each call directly to its key's
        // leader.
        let remote = try StoreClient(cluster.members.map { "\($0.host):\($0.controlPort)" })
        let local = cluster.nodes[0].store
        _ = try await local.batch((0..<1_000).map { .put("key\($0)", [UInt8](repeating: 120, count: 100)) })
        for (tasks, writes) in [(1, true), (1, false), (64, true), (64, false)] {
            var rates: (local: [Double], remote: [Double]) = ([], [])
            for _ in 0..<5 {
                rates.local.append(try await rate(local, tasks: tasks, writes: writes, seconds: seconds))
                rates.remote.append(try await rate(remote, tasks: tasks, writes: writes, seconds: seconds))
            }
            let (inProcess, http) = (median(rates.local), median(rates.remote))
            let metrics = String(
                format: "in-process %.0f/s, HTTP %.0f/s, ratio %.2f", inProcess, http, inProcess / http)
            print("\(writes ? "put" : "get"), \(tasks) in flight: \(metrics)")
        }
    }
}

let arguments = Array(CommandLine.arguments.dropFirst())
switch (arguments.first, arguments.count > 1 ? Int(arguments[1]) ?? 0 : nil) {
case ("restarts", let count) where count ?? 1 > 0: try await restarts(count ?? 100)
case ("calls", let seconds) where seconds ?? 1 > 0: try await calls(seconds: Double(seconds ?? 1))
default:
    print("usage: kv-library-bench restarts [COUNT] | calls [SECONDS]")
    exit(2)
}
