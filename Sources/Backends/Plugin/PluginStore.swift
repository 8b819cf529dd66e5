import CPlugin
import KVProtocols
import Synchronization

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The open store of an engine, behind a gate: many calls run at once, but none beside or after the one that closes the
/// store, and after a failure that leaves the disk's state unknown only closing is let through.
///
/// `@unchecked Sendable`: `handle` is read while `lock` is held at least for reading, and changed while it is held for
/// writing. The engine itself must allow calls from several threads at once.
final class PluginStore: @unchecked Sendable {
    let library: PluginLibrary
    let path: String

    /// `nil` once closed.
    private var handle: OpaquePointer?
    private let lock: UnsafeMutablePointer<pthread_rwlock_t>
    /// Set before `lock` is requested, so that a stream of new calls can't hold up the closing one.
    private let isClosing = Atomic<Bool>(false)
    private let isPoisoned = Atomic<Bool>(false)

    /// A call of the engine: its answer is the code.
    typealias Call = (OpaquePointer, UnsafeMutablePointer<kv_error>) -> Int32

    /// - Throws: the engine's error, and `.io` when it reports success without a store.
    init(_ library: PluginLibrary, _ context: BackendContext) throws(StorageError) {
        let handle = try PluginOpening.open(library, context)
        self.library = library
        path = context.path
        self.handle = handle
        lock = .allocate(capacity: 1)
        PluginStore.require(pthread_rwlock_init(lock, nil))
    }

    deinit {
        if let handle {
            var error = kv_error()
            // The result can't be reported to anyone; the data has been durable since `apply` returned.
            _ = library.functions.close(handle, &error)
        }
        pthread_rwlock_destroy(lock)
        lock.deallocate()
    }

    /// Runs a call, concurrently with others.
    /// - Throws: `.closed`, `.poisoned`, or the engine's error.
    func use(_ doing: String, _ call: Call) throws(StorageError) {
        guard !isClosing.load(ordering: .acquiring) else { throw closed }
        PluginStore.require(pthread_rwlock_rdlock(lock))
        defer { pthread_rwlock_unlock(lock) }
        guard let handle else { throw closed }
        guard !isPoisoned.load(ordering: .acquiring) else { throw poisoned }
        try check(doing, handle, call)
    }

    /// - Throws: `.closed`, `.poisoned`.
    func requireOpen() throws(StorageError) {
        try use("") { _, _ in Int32(KV_OK) }
    }

    /// Runs the last call exclusively.
    /// - Returns: whether the store was open.
    func end(_ doing: String, evenIfPoisoned: Bool, _ call: Call) throws(StorageError) -> Bool {
        let isOver = isClosing.load(ordering: .acquiring)
        guard evenIfPoisoned || isOver || !isPoisoned.load(ordering: .acquiring) else { throw poisoned }
        isClosing.store(true, ordering: .releasing)
        PluginStore.require(pthread_rwlock_wrlock(lock))
        defer { pthread_rwlock_unlock(lock) }
        guard let handle else { return false }
        self.handle = nil
        try check(doing, handle, call)
        return true
    }

    /// Makes every later call but the last fail.
    func poison() { isPoisoned.store(true, ordering: .releasing) }

    private func check(_ doing: String, _ handle: OpaquePointer, _ call: Call) throws(StorageError) {
        var error = kv_error()
        let code = call(handle, &error)
        guard code != Int32(KV_OK) else { return }
        if code == Int32(KV_POISONED) { poison() }
        throw StorageError(pluginCode: code, error, doing: doing, type: library.type, path: path)
    }

    var closed: StorageError { StorageError(.closed, "the store is closed", path: path) }

    private var poisoned: StorageError {
        StorageError(
            .poisoned, "an earlier write failed with an unknown outcome; restart the process", path: path)
    }

    /// The error for an answer that the interface does not allow.
    func breach(_ what: String) -> StorageError {
        StorageError(
            .io, "the plugin \(library.type) violates the contract in kv_backend.h: \(what); report this to its author",
            path: path)
    }

    /// The lock's calls fail only when it is misused.
    private static func require(_ code: Int32) {
        precondition(code == 0, "a lock operation of the plugin backend failed with error \(code)")
    }
}
