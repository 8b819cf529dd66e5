import Glibc

/// State that is shared between threads, guarded by a mutex and a condition variable. Every change made with `update`
/// wakes the waiting threads.
///
/// Safe as `@unchecked Sendable`, because `state` is accessed only while `mutex` is held.
package final class Monitor<State>: @unchecked Sendable {
    private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    private let condition = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
    private var state: State
    /// The number of threads inside `wait`. If there are none, a change needs no system call.
    private var waiterCount = 0

    package init(_ state: sending State) {
        self.state = state
        pthread_mutex_init(mutex, nil)
        var attributes = pthread_condattr_t()
        pthread_condattr_init(&attributes)
        pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
        pthread_cond_init(condition, &attributes)
        pthread_condattr_destroy(&attributes)
    }

    deinit {
        pthread_cond_destroy(condition)
        pthread_mutex_destroy(mutex)
        condition.deallocate()
        mutex.deallocate()
    }

    /// Runs `body` exclusively, then wakes every thread that waits for a change.
    package func update<Result>(_ body: (inout State) -> Result) -> Result {
        pthread_mutex_lock(mutex)
        defer { pthread_mutex_unlock(mutex) }
        let result = body(&state)
        if waiterCount > 0 { pthread_cond_broadcast(condition) }
        return result
    }

    /// Runs `body` exclusively, without waking any thread. Use `update` for a change that a thread may be waiting for.
    package func withState<Result>(_ body: (inout State) -> Result) -> Result {
        pthread_mutex_lock(mutex)
        defer { pthread_mutex_unlock(mutex) }
        return body(&state)
    }

    /// Runs `body` now and after every change until it returns a result.
    package func wait<Result>(_ body: (inout State) -> Result?) -> Result {
        pthread_mutex_lock(mutex)
        defer { pthread_mutex_unlock(mutex) }
        while true {
            if let result = body(&state) { return result }
            waiterCount += 1
            pthread_cond_wait(condition, mutex)
            waiterCount -= 1
        }
    }

    /// Like `wait`, but returns `nil` after a timeout of about `milliseconds`.
    package func wait<Result>(milliseconds: Int, _ body: (inout State) -> Result?) -> Result? {
        pthread_mutex_lock(mutex)
        defer { pthread_mutex_unlock(mutex) }
        let deadline = ContinuousClock.now + .milliseconds(milliseconds)
        while true {
            if let result = body(&state) { return result }
            let remaining = deadline - ContinuousClock.now
            guard remaining > .zero else { return nil }
            waiterCount += 1
            waitForChange(remaining)
            waiterCount -= 1
        }
    }

    private func waitForChange(_ duration: Duration) {
        let (seconds, attoseconds) = duration.components
        let nanoseconds = Int(attoseconds / 1_000_000_000)
        let sum = Int(Clocks.monotonicNanoseconds()) + nanoseconds
        var until = timespec(tv_sec: Int(seconds) + sum / 1_000_000_000, tv_nsec: sum % 1_000_000_000)
        pthread_cond_timedwait(condition, mutex, &until)
    }
}
