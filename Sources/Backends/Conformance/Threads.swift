import Synchronization
package import KVProtocols
import KVSystem

/// Runs blocking calls on dedicated threads, because they must not run in Swift's cooperative thread pool.
package enum Threads {
    /// Holds one thread's result.
    private final class ResultSlot<Value: Sendable, Failure: Error>: Sendable {
        let result = Mutex<Result<Value, Failure>?>(nil)
    }

    /// Runs each closure on a separate thread, and waits for all of them.
    /// - Throws: if several closures throw, the error of the one that comes first in `bodies`.
    static func run(_ bodies: [@Sendable () throws -> Void]) throws {
        let outcomes: [Result<Void, any Error>]
        do throws(StorageError) {
            outcomes = try collectResults(bodies.count) { try bodies[$0]() }
        } catch {
            throw ConformanceFailure(error.message)
        }
        for outcome in outcomes { try outcome.get() }
    }

    /// Runs `body` on `count` threads, numbered from 0, and waits for all threads that were started.
    /// - Returns: their results, in order.
    package static func collectResults<Value: Sendable, Failure: Error>(
        _ count: Int, _ body: @escaping @Sendable (Int) throws(Failure) -> Value
    ) throws(StorageError) -> [Result<Value, Failure>] {
        let slots = (0..<count).map { _ in ResultSlot<Value, Failure>() }
        var threads: [WorkerThread] = []
        do {
            defer { for thread in threads { thread.join() } }
            for (number, slot) in slots.enumerated() {
                let thread = try WorkerThread("kv-worker") {
                    let result = Result { () throws(Failure) in try body(number) }
                    slot.result.withLock { $0 = result }
                }
                threads.append(thread)
            }
        }
        return slots.compactMap { slot in slot.result.withLock { $0 } }
    }
}
