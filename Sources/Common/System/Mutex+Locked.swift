import Synchronization

extension Mutex where Value: ~Copyable {
    /// Calls `withLock` from a function that is never inlined. Use it in code that may be inlined into an async
    /// function.
    ///
    /// On Linux, `withLock` reads the thread's ID from a thread-local variable. Swift 6.3's optimizer reuses that
    /// variable's address after an `await`, on another thread, and the unlock then traps.
    @inlinable @inline(never)
    package borrowing func locked<Result: ~Copyable, Failure: Error>(
        _ body: (inout sending Value) throws(Failure) -> sending Result
    ) throws(Failure) -> sending Result {
        try withLock(body)
    }
}
