import Foundation
import KVClient

/// Runs puts or gets from many tasks on one client, for Tests/Bench, and returns the measurements as JSON.
/// - Parameter settings: the number of tasks and of keys, and the duration in milliseconds.
func load(_ store: StoreClient, puts: Bool, _ settings: [Int]) async throws -> String {
    let value = [UInt8](repeating: UInt8(ascii: "v"), count: 100)
    let (began, cpu) = (ContinuousClock.now, clock())
    let latencies = try await withThrowingTaskGroup(of: [Double].self) { group in
        for _ in 0..<settings[0] {
            group.addTask {
                var latencies: [Double] = []
                while case let start = ContinuousClock.now, start < began + .milliseconds(settings[2]) {
                    let number = String(Int.random(in: 0..<settings[1]))
                    let key = "bench/" + String(repeating: "0", count: 12 - number.count) + number
                    if puts {
                        try await store.put(key, value)
                    } else if try await store.get(key)?.value.count != value.count {
                        throw WrongValue(key: key)
                    }
                    latencies.append((ContinuousClock.now - start) / .microseconds(1))
                }
                return latencies
            }
        }
        return try await group.reduce([], +).sorted()
    }
    let seconds = (ContinuousClock.now - began) / .seconds(1)
    return """
        {"cpu_seconds": \(Double(clock() - cpu) / Double(CLOCKS_PER_SEC)), "requests": \(latencies.count), \
        "per_second": \(Double(latencies.count) / seconds), "latency_micros": \
        {"p50": \(latencies[latencies.count / 2]), "p99": \(latencies[latencies.count * 99 / 100])}}
        """
}

struct WrongValue: Error {
    let key: String
}
