import KVConformance
import KVProtocols

/// Runs concurrent reader threads.
enum BenchThreads {
    /// Runs `body` on `count` threads, numbered from 0, and waits for all of them. If `count` is 1, it runs on the
    /// calling thread.
    /// - Throws: the error of the lowest-numbered thread that failed.
    static func run<Value: Sendable>(
        _ count: Int, _ body: @escaping @Sendable (Int) throws(StorageError) -> Value
    ) throws(StorageError) -> [Value] {
        if count == 1 { return [try body(0)] }
        let results: [Result<Value, StorageError>]
        do throws(StorageError) {
            results = try Threads.collectResults(count, body)
        } catch {
            throw StorageError(
                .io, "cannot start a reader thread; use fewer writers",
                cause: error.cause)
        }
        var values: [Value] = []
        for result in results { values.append(try result.get()) }
        return values
    }
}
