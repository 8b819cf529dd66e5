import KVConformance
import KVProtocols

/// Threads that read at the same time.
enum BenchThreads {
    /// Runs `body` on `count` threads, with their numbers from 0, and waits for all; a single one is this thread.
    /// - Throws: the first error in the order of the threads.
    static func run<Value: Sendable>(
        _ count: Int, _ body: @escaping @Sendable (Int) throws(StorageError) -> Value
    ) throws(StorageError) -> [Value] {
        if count == 1 { return [try body(0)] }
        let results: [Result<Value, StorageError>]
        do throws(StorageError) {
            results = try Threads.results(count, body)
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
