#if LMDB
import CLMDB
import KVProtocols
import Synchronization

/// A read transaction that is kept open after a read, so that further reads can use the same snapshot until the next
/// commit. Renewing the transaction would cost as much as a short lookup.
///
/// An open transaction keeps pages from being reused, so the writer ends idle read transactions before it begins. To
/// ensure that no read transaction is left, a thread must hold the locks of all readers simultaneously.
struct LMDBReader: ~Copyable, Sendable {
    /// The state of the read transaction.
    ///
    /// `@unchecked Sendable`: the handle and its LMDB transaction are used only while the enclosing `Mutex` is locked.
    /// `MDB_NOTLS` lets any thread use them.
    struct Transaction: @unchecked Sendable {
        /// The `MDB_txn` pointer; `nil` before the first use and after the map was replaced.
        private var handle: OpaquePointer?
        /// Whether the handle currently holds a snapshot.
        private var isOpen = false
        /// The number of commits that had begun when the snapshot was taken; `nil` if a commit was still in progress.
        private var commitCount: UInt64?
    }

    let transaction = Mutex(Transaction())
}

extension LMDBReader.Transaction {
    /// Returns the transaction's handle if it is open and its snapshot was taken after exactly `commits` commits, and
    /// otherwise `nil`.
    @inline(__always)
    func reusableHandle(afterCommits commits: UInt64) -> OpaquePointer? {
        isOpen && self.commitCount == commits ? handle : nil
    }

    /// Moves the transaction to the latest committed state, and returns it.
    mutating func renew(in environment: OpaquePointer) throws(LMDBError) -> OpaquePointer {
        releaseSnapshot()
        if let handle {
            try LMDBError.check(mdb_txn_renew(handle))
            isOpen = true
            return handle
        }
        var new: OpaquePointer?
        try LMDBError.check(mdb_txn_begin(environment, nil, UInt32(MDB_RDONLY), &new))
        guard let new else { throw LMDBError(code: MDB_BAD_TXN) }
        handle = new
        isOpen = true
        return new
    }

    /// Records that the open transaction's snapshot was taken after `commits` commits, so that reads can reuse it until
    /// the next commit.
    mutating func markReusable(afterCommits commits: UInt64) { self.commitCount = commits }

    /// Releases the snapshot, so that its pages can be reused.
    mutating func releaseSnapshot() {
        if isOpen, let handle { mdb_txn_reset(handle) }
        isOpen = false
        commitCount = nil
    }

    /// Ends the transaction, and releases its slot in the reader table.
    mutating func releaseSlot() {
        if let handle { mdb_txn_abort(handle) }
        self = Self()
    }
}

/// A fixed pool of readers. Each has its own cache lines, and is accessed without reference counting.
///
/// `@unchecked Sendable`: the pointer is constant, and its pointee is `Sendable`.
final class LMDBReaderPool: @unchecked Sendable {
    /// The number of readers. If more threads read concurrently, the extra threads wait.
    static let count = 16
    /// The stride in bytes: two cache lines, because CPUs fetch them in pairs.
    private static let strideBytes = 128

    private let start: UnsafeMutableRawPointer

    init() {
        start = .allocate(
            byteCount: LMDBReaderPool.count * LMDBReaderPool.strideBytes, alignment: LMDBReaderPool.strideBytes)
        for index in 0..<LMDBReaderPool.count { reader(index).initialize(to: LMDBReader()) }
    }

    deinit {
        for index in 0..<LMDBReaderPool.count { reader(index).deinitialize(count: 1) }
        start.deallocate()
    }

    /// Returns a pointer to a reader, which is valid for the lifetime of the pool.
    /// - Parameter index: less than `count`.
    @inline(__always)
    func reader(_ index: Int) -> UnsafeMutablePointer<LMDBReader> {
        (start + index * LMDBReaderPool.strideBytes).assumingMemoryBound(to: LMDBReader.self)
    }

    /// Ends idle transactions, so that the pages of their snapshots can be reused.
    func endIdleTransactions() {
        for index in 0..<LMDBReaderPool.count {
            _ = reader(index).pointee.transaction.withLockIfAvailable { $0.releaseSnapshot() }
        }
    }
}
#endif
