internal import KVSystem
internal import Synchronization

/// Limits the memory of one server's request bodies, or of the responses that the server is building or sending.
///
/// Reservations succeed until the limit is reached. Read-only tokens get only a share of the limit; see `PoolShares`.
package final class MemoryBudget: Sendable {
    package static let defaultLimit = 256 << 20
    /// The number of bytes of each lease that do not count against the budget, so that small requests still work while
    /// large ones are rejected. The server's limit on connections bounds the total of these bytes.
    package static let exemptBytes = 64 << 10
    package static let exhaustedMessage = "the server has reached its memory limit for responses in flight; retry later"

    package let limit: Int
    private let shares: Mutex<PoolShares>
    private let rejectionCounter = Atomic(0)

    package init(limit: Int = MemoryBudget.defaultLimit) {
        self.limit = limit
        shares = Mutex(PoolShares(limit: limit))
    }

    package var usedBytes: Int { shares.locked { $0.total } }
    package var rejectionCount: Int { rejectionCounter.load(ordering: .relaxed) }

    fileprivate func add(_ bytes: Int, alreadyHeld heldBytes: Int, for readOnlyTokenName: String?, isForced: Bool)
        -> Bool
    {
        shares.locked { shares in
            guard isForced || shares.admits(readOnlyTokenName, holding: heldBytes) else { return false }
            shares.add(bytes, for: readOnlyTokenName)
            return true
        }
    }

    /// Counts a rejection if `isAdmitted` is `false`. Returns `isAdmitted` unchanged.
    fileprivate func countIfRejected(_ isAdmitted: Bool) -> Bool {
        if !isAdmitted { rejectionCounter.add(1, ordering: .relaxed) }
        return isAdmitted
    }
}

/// One request's reservation in a `MemoryBudget`. It is released with the last reference to this object.
public final class MemoryLease: Sendable {
    private let budget: MemoryBudget
    private let readOnlyTokenName: String?
    private let reservedBytes = Mutex(0)

    /// - Parameter readOnlyTokenName: the name of the client's token if that token is read-only, and otherwise `nil`.
    package init(_ budget: MemoryBudget, readOnlyTokenName: String? = nil) {
        self.budget = budget
        self.readOnlyTokenName = readOnlyTokenName
    }

    deinit { forceResize(to: 0) }

    /// Whether a large reservation would succeed now. If not, the budget counts a rejection, and the caller must reject
    /// its request.
    package func hasSpace() -> Bool {
        budget.countIfRejected(budget.add(0, alreadyHeld: 0, for: readOnlyTokenName, isForced: false))
    }

    /// Reserves additional bytes; `false` if the budget is exhausted.
    package func reserveMore(_ bytes: Int) -> Bool { budget.countIfRejected(resize(isForced: false) { $0 + bytes }) }

    /// Reserves at least this many bytes in total; `false` if the budget is exhausted.
    package func reserveTotal(_ bytes: Int) -> Bool { budget.countIfRejected(reserveTotalQuietly(bytes)) }

    /// Like `reserveTotal`, but a failure is not counted as a rejection. For callers that wait after a failure, instead
    /// of rejecting their request.
    package func reserveTotalQuietly(_ bytes: Int) -> Bool { resize(isForced: false) { max($0, bytes) } }

    /// Sets the reservation to `bytes`, even if that exceeds the budget. Use this for a response that can no longer be
    /// rejected, or with 0 to release the reservation.
    package func forceResize(to bytes: Int) { _ = resize(isForced: true) { _ in bytes } }

    private func resize(isForced: Bool, _ newSize: (Int) -> Int) -> Bool {
        reservedBytes.locked { reservedBytes in
            let (bytes, exempt) = (newSize(reservedBytes), MemoryBudget.exemptBytes)
            let (before, after) = (max(0, reservedBytes - exempt), max(0, bytes - exempt))
            guard
                before == after
                    || budget.add(after - before, alreadyHeld: before, for: readOnlyTokenName, isForced: isForced)
            else {
                return false
            }
            reservedBytes = bytes
            return true
        }
    }
}
