import KVRedisCommands

/// The blocked clients of a database, in order of arrival. The list only decides which client retries next: a woken
/// client sends an ordinary pop, so losing this state cannot lose or duplicate an element.
///
/// A waiter's *ticket* is a number that determines its order in all wait queues. `now` is in milliseconds, and
/// `wallTime` is in milliseconds since 1970.
struct WaitList {
    /// Identifies a waiter by the ID of its listener (`listenerID`) and the number that this listener gave it.
    struct ID: Hashable, Comparable {
        let listenerID: UInt64
        let number: UInt64

        static func < (left: ID, right: ID) -> Bool {
            (left.listenerID, left.number) < (right.listenerID, right.number)
        }
    }

    /// A key on which clients wait. Each target has its own wait queue.
    struct Target: Hashable {
        let database: Int
        let key: Bytes
        let type: ValueType
        /// The consumer group, if any. Each consumer group of a stream has its own wait queue.
        var group: Bytes?

        /// Whether the target's waiters compete for elements. XREAD waiters do not.
        var isContested: Bool { type != .stream || group != nil }

        fileprivate var withoutGroup: Target { Target(database: database, key: key, type: type) }

        /// Hashes the target. For long keys, this is several times faster than the synthesized implementation.
        func hash(into hasher: inout Hasher) {
            hasher.combine(database)
            key.withUnsafeBytes { hasher.combine(bytes: $0) }
            group?.withUnsafeBytes { hasher.combine(bytes: $0) }
        }
    }

    private struct Waiter {
        let ticket: UInt64
        var targets: [Target]
        let charge: WaitQuota.Charge
        var wokenAt: UInt64?
        /// Whether the waiter is cancelled but still in some wait queues, because removing it from all of them takes
        /// several turns of the event loop.
        var isCancelled: Bool = false
    }

    private struct QueueEntry {
        let ticket: UInt64
        let id: ID
        /// Whether an element of this queue's key is reserved for this waiter, which has therefore been woken.
        var isReserved: Bool = false
    }

    /// How many milliseconds a woken client may take to retry. After that, it stops holding up other waiters. A client
    /// that retries later still keeps its ticket.
    private static let reservationMilliseconds: UInt64 = 1_000
    /// How many queue entries `cancel` may remove per interval, for waiters with many keys. The limit keeps the event
    /// loop responsive.
    private static let removalRateLimit: (count: Int, milliseconds: UInt64) = (4_096, 20)

    private var waiters: [ID: Waiter] = [:]
    /// The wait queue of each target, sorted by ticket.
    private var queues: [Target: [QueueEntry]] = [:]
    /// The wait queues of each stream's consumer groups.
    private var groupQueues: [Target: Set<Target>] = [:]
    /// When the stream of each consumer group's queue expires, in milliseconds since 1970.
    private var streamExpiryTimes: [Target: UInt64] = [:]
    private var lastTicket: UInt64 = 0
    private var quota: WaitQuota = WaitQuota()
    /// How many more queue entries `cancel` may remove before the time `until`.
    private var removalBudget: (removals: Int, until: UInt64) = (0, 0)

    var isEmpty: Bool { waiters.isEmpty }

    /// Returns a ticket for a newly blocked client. Tickets follow the wall clock, so that the order survives a change
    /// of leader.
    mutating func newTicket(wallTime: UInt64) -> UInt64 {
        lastTicket = max(lastTicket &+ 1, wallTime << 16)
        return lastTicket
    }

    func hasWaiters(for target: Target) -> Bool { queues[target] != nil }

    /// The number of waiters ahead of `ticket` in the target's queue; all of them if `ticket` is `nil`.
    func waiterCount(for target: Target, before ticket: UInt64?) -> Int {
        guard let queue = queues[target] else { return 0 }
        return ticket.map { Self.position(of: $0, in: queue) } ?? queue.count
    }

    /// The wait queues that a write to the key affects, in a deterministic order.
    func affectedTargets(by written: Target) -> [Target] {
        guard written.type == .stream, let groups = groupQueues[written] else { return [written] }
        return [written] + sortedByFirstWaiter(groups)
    }

    /// Records when the target's key expires, if the target has waiters.
    /// - Parameter expiresAt: the key's expiry time; 0 for never.
    mutating func recordExpiry(of target: Target, at expiresAt: UInt64) {
        streamExpiryTimes[target] = expiresAt == 0 || queues[target] == nil ? nil : expiresAt
    }

    /// Returns the consumer group queues whose stream has expired. The waiters in these queues must get an error, and
    /// no command would wake them when the stream expires.
    func expiredTargets(wallTime: UInt64) -> [Target] {
        sortedByFirstWaiter(streamExpiryTimes.filter { $0.value <= wallTime }.keys)
    }

    private func sortedByFirstWaiter(_ targets: some Sequence<Target>) -> [Target] {
        let order: [(first: ID, target: Target)] = targets.compactMap { target in
            queues[target]?.first.map { ($0.id, target) }
        }
        return order.sorted { $0.first < $1.first }.map(\.target)
    }

    /// Adds a waiter to the wait queue of each target, replacing any waiter with the same ID.
    /// - Throws: if the blocked commands would take too much memory. The waiter is then not in the list.
    mutating func add(_ id: ID, ticket: UInt64, targets: [Target], isReadOnly: Bool) throws(CommandAbort) {
        remove(id)
        var seen: Set<Target> = []
        let distinct = targets.filter { seen.insert($0).inserted }
        waiters[id] = Waiter(
            ticket: ticket, targets: distinct, charge: try quota.reserve(distinct, isReadOnly: isReadOnly))
        lastTicket = max(lastTicket, ticket)
        for target in distinct {
            let position = Self.position(of: ticket, in: queues[target] ?? [])
            queues[target, default: []].insert(QueueEntry(ticket: ticket, id: id), at: position)
            if target.group != nil { groupQueues[target.withoutGroup, default: []].insert(target) }
        }
    }

    /// Removes a waiter, and returns its targets.
    @discardableResult
    mutating func remove(_ id: ID) -> [Target] {
        guard let waiter = waiters.removeValue(forKey: id) else { return [] }
        for target in waiter.targets { removeFromQueue(target, id, ticket: waiter.ticket) }
        quota.release(waiter.charge)
        return waiter.targets
    }

    @discardableResult
    private mutating func removeFromQueue(_ target: Target, _ id: ID, ticket: UInt64) -> QueueEntry? {
        guard var queue = queues.removeValue(forKey: target) else { return nil }
        let start = Self.position(of: ticket, in: queue)
        let entry: QueueEntry? = queue[start...].firstIndex { $0.id == id }.map { queue.remove(at: $0) }
        if !queue.isEmpty { queues[target] = queue } else if target.group != nil { removeGroupQueue(target) }
        return entry
    }

    private mutating func removeGroupQueue(_ target: Target) {
        let stream: Target = target.withoutGroup
        groupQueues[stream]?.remove(target)
        if groupQueues[stream]?.isEmpty == true { groupQueues[stream] = nil }
        streamExpiryTimes[target] = nil
    }

    /// Wakes the target's first `count` waiters. Returns those of them that were not already woken.
    mutating func wake(_ target: Target, count: Int, now: UInt64) -> [ID] {
        let indices: [Int] =
            queues[target].map { queue in queue.indices.prefix(count).filter { !queue[$0].isReserved } } ?? []
        return indices.compactMap { reserve(target, at: $0, now: now) }
    }

    /// Wakes all waiters, and returns the ones that were not already woken, in order of arrival. The cost does not
    /// depend on the number of their keys.
    mutating func wakeAll(now: UInt64) -> [ID] {
        let asleep: [(ticket: UInt64, id: ID)] = waiters.compactMap { $1.wokenAt == nil ? ($1.ticket, $0) : nil }
        for (_, id) in asleep { waiters[id]?.wokenAt = now }
        return asleep.sorted { $0 < $1 }.map(\.id)
    }

    /// Reserves an element for the waiter at `index`. Returns the waiter unless it was already woken.
    private mutating func reserve(_ target: Target, at index: Int, now: UInt64) -> ID? {
        queues[target]?[index].isReserved = true
        guard let id = queues[target]?[index].id, waiters[id]?.wokenAt == nil else { return nil }
        waiters[id]?.wokenAt = now
        return id
    }

    /// Removes waiters that will not retry. Returns the waiters that are woken in their place.
    ///
    /// Removing a waiter with many keys may take several calls. `abandonedWaiters` keeps returning such a waiter until
    /// it is removed completely.
    mutating func cancel(_ ids: [ID], now: UInt64) -> [ID] {
        if now >= removalBudget.until {
            removalBudget = (Self.removalRateLimit.count, now + Self.removalRateLimit.milliseconds)
        }
        var vacated: [Target] = []
        for id in ids {
            guard var waiter = waiters.removeValue(forKey: id) else { continue }
            let count: Int = min(waiter.targets.count, waiter.charge.isExempt ? .max : removalBudget.removals)
            if !waiter.charge.isExempt { removalBudget.removals -= count }
            vacated += waiter.targets.suffix(count).filter {
                removeFromQueue($0, id, ticket: waiter.ticket)?.isReserved == true
            }
            waiter.targets.removeLast(count)
            waiter.isCancelled = true
            if waiter.targets.isEmpty { quota.release(waiter.charge) } else { waiters[id] = waiter }
        }
        return vacated.compactMap { target in
            queues[target]?.firstIndex { !$0.isReserved }.flatMap { reserve(target, at: $0, now: now) }
        }
    }

    /// The waiters that belong to the listeners in `listenerIDs`, were woken too long ago, or are partly cancelled.
    func abandonedWaiters(by listenerIDs: Set<UInt64>, now: UInt64) -> [ID] {
        waiters.compactMap { id, waiter in
            let hasReservationExpired = waiter.wokenAt.map { now >= $0 + Self.reservationMilliseconds } ?? false
            return hasReservationExpired || waiter.isCancelled || listenerIDs.contains(id.listenerID) ? id : nil
        }.sorted()
    }

    private static func position(of ticket: UInt64, in queue: [QueueEntry]) -> Int {
        var (low, high) = (0, queue.count)
        while low < high {
            let middle = (low + high) / 2
            if queue[middle].ticket < ticket { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
