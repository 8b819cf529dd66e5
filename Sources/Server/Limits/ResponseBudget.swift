internal import KVSystem
internal import Synchronization

/// Limits the memory of all responses that one server is building or sending.
///
/// Reservations succeed until the limit is reached. The last one may exceed it, so a response of any legal size fits.
package final class ResponseBudget: Sendable {
    package static let defaultLimit = 256 << 20
    /// This part of each response is not counted, so small requests work while large ones are rejected. The connection
    /// limit bounds its total.
    package static let exemptBytes = 64 << 10
    package static let exhaustedMessage = "the server has reached its memory limit for responses in flight; retry later"

    private let limit: Int
    private let used = Mutex(0)

    package init(limit: Int = ResponseBudget.defaultLimit) { self.limit = limit }

    package var usedBytes: Int { used.locked { $0 } }
    package var isExhausted: Bool { usedBytes >= limit }

    fileprivate func add(_ bytes: Int, isForced: Bool) -> Bool {
        guard bytes != 0 else { return true }
        return used.locked { used in
            guard isForced || used < limit else { return false }
            used += bytes
            return true
        }
    }
}

/// One response's share of a `ResponseBudget`, released with the last reference to it.
public final class ResponseLease: Sendable {
    package let budget: ResponseBudget
    private let size = Mutex(0)

    package init(_ budget: ResponseBudget) { self.budget = budget }

    deinit { settle(at: 0) }

    /// Reserves additional bytes; `false` if the budget is exhausted.
    package func add(_ bytes: Int) -> Bool { resize(isForced: false) { $0 + bytes } }

    /// Reserves at least this many bytes in total; `false` if the budget is exhausted.
    package func reserve(_ bytes: Int) -> Bool { resize(isForced: false) { max($0, bytes) } }

    /// Records the size of a response that can no longer be rejected.
    package func settle(at bytes: Int) { _ = resize(isForced: true) { _ in bytes } }

    private func resize(isForced: Bool, _ newSize: (Int) -> Int) -> Bool {
        size.locked { size in
            let (bytes, exempt) = (newSize(size), ResponseBudget.exemptBytes)
            guard budget.add(max(bytes, exempt) - max(size, exempt), isForced: isForced) else { return false }
            size = bytes
            return true
        }
    }
}
