import Glibc
import KVProtocols
import Synchronization

/// Allows concurrent calls to a store, but none during or after the call that closes it. Once a call has thrown
/// `.poisoned`, the gate allows only the closing call.
///
/// `@unchecked Sendable`: `isOpen` is read only while `lock` is held, and changed only under the write lock.
final class StoreGate: @unchecked Sendable {
    private let path: String
    private let lock: UnsafeMutablePointer<pthread_rwlock_t>
    private var isOpen = true
    /// Whether `close` has been called. Set before `close` waits for `lock`, so that a stream of new calls cannot
    /// starve `close`.
    private let isClosing = Atomic(false)
    private let isPoisoned = Atomic(false)

    init(path: String) {
        self.path = path
        lock = .allocate(capacity: 1)
        Self.requireSuccess(pthread_rwlock_init(lock, nil))
    }

    deinit {
        pthread_rwlock_destroy(lock)
        lock.deallocate()
    }

    /// Runs `call` while the store is open.
    /// - Throws: `.closed`, `.poisoned`, or the error of `call`. If `call` throws `.poisoned`, the gate is poisoned.
    @inline(__always)
    func whileOpen<Value>(_ call: () throws(StorageError) -> Value) throws(StorageError) -> Value {
        guard !isClosing.load(ordering: .acquiring) else { throw closedError }
        Self.requireSuccess(pthread_rwlock_rdlock(lock))
        defer { pthread_rwlock_unlock(lock) }
        guard isOpen else { throw closedError }
        guard !isPoisoned.load(ordering: .acquiring) else { throw poisonedError }
        do {
            return try call()
        } catch {
            if error.code == .poisoned { isPoisoned.store(true, ordering: .releasing) }
            throw error
        }
    }

    /// Waits for the running calls, and then runs `call` as the final call. Does nothing if the gate is already closed.
    func close(_ call: () throws(StorageError) -> Void) throws(StorageError) {
        isClosing.store(true, ordering: .releasing)
        Self.requireSuccess(pthread_rwlock_wrlock(lock))
        defer { pthread_rwlock_unlock(lock) }
        guard isOpen else { return }
        isOpen = false
        try call()
    }

    private var closedError: StorageError { StorageError(.closed, "the store is closed", path: path) }

    private var poisonedError: StorageError {
        StorageError(.poisoned, "an earlier write failed with an unknown outcome; restart the process", path: path)
    }

    /// Traps if a pthread call failed, which happens only if the lock is misused.
    private static func requireSuccess(_ code: Int32) {
        precondition(code == 0, "a lock operation of a backend failed with error \(code)")
    }
}
