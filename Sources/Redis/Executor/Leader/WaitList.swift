import KVRedisCommands

/// The blocked clients of a database, in order of arrival. It only decides who tries next: a woken client sends an
/// ordinary pop, so losing this state cannot lose or duplicate an element.
struct WaitList {
    struct ID: Hashable, Comparable {
        let sender: UInt64
        let number: UInt64

        static func < (left: ID, right: ID) -> Bool { (left.sender, left.number) < (right.sender, right.number) }
    }

    struct Target: Hashable {
        let database: Int
        let key: Bytes
        let type: ValueType
        /// Each consumer group of a stream has its own line.
        var group: Bytes?

        /// Whether its waiters compete for elements. Those of XREAD do not.
        var isContested: Bool { type != .stream || group != nil }

        fileprivate var withoutGroup: Target { Target(database: database, key: key, type: type) }

        /// Several times faster for long keys than the synthesized version.
        func hash(into hasher: inout Hasher) {
            hasher.combine(database)
            key.withUnsafeBytes { hasher.combine(bytes: $0) }
            group?.withUnsafeBytes { hasher.combine(bytes: $0) }
        }
    }

    private struct Waiter {
        let ticket: UInt64
        let targets: [Target]
        var wokenAt: UInt64?
    }

    /// A woken client that has not tried within this many milliseconds stops holding up the others. It keeps its
    /// ticket.
    private static let claimMilliseconds: UInt64 = 1_000

    private var waiters: [ID: Waiter] = [:]
    /// Each sorted by ticket.
    private var lines: [Target: [(ticket: UInt64, id: ID)]] = [:]
    /// The lines of each stream's consumer groups.
    private var groupLines: [Target: Set<Target>] = [:]
    /// When the key of such a line expires, in milliseconds since 1970.
    private var expiries: [Target: UInt64] = [:]
    private var lastTicket: UInt64 = 0

    var isEmpty: Bool { waiters.isEmpty }

    /// Tickets follow the wall clock, so that the order survives a change of leader.
    mutating func newTicket(wall: UInt64) -> UInt64 {
        lastTicket = max(lastTicket &+ 1, wall << 16)
        return lastTicket
    }

    func hasWaiters(for target: Target) -> Bool { lines[target] != nil }

    func count(for target: Target, before ticket: UInt64?) -> Int {
        guard let line = lines[target] else { return 0 }
        return ticket.map { Self.position(of: $0, in: line) } ?? line.count
    }

    /// Every target that has waiters, in a repeatable order.
    var targets: [Target] {
        var seen: Set<Target> = []
        return waiters.sorted { $0.key < $1.key }.flatMap(\.value.targets).filter { seen.insert($0).inserted }
    }

    /// The lines that a write to the key affects, in a repeatable order.
    func affected(by written: Target) -> [Target] {
        guard written.type == .stream, let groups = groupLines[written] else { return [written] }
        return [written] + sorted(groups)
    }

    /// - Parameter wall: 0 for never.
    mutating func noteExpiry(of target: Target, at wall: UInt64) {
        expiries[target] = wall == 0 || lines[target] == nil ? nil : wall
    }

    /// The readers of a group must get an error when its key expires, which no command reports.
    func expired(wall: UInt64) -> [Target] { sorted(expiries.filter { $0.value <= wall }.keys) }

    private func sorted(_ targets: some Sequence<Target>) -> [Target] {
        let order: [(first: ID, target: Target)] = targets.compactMap { target in
            lines[target]?.first.map { ($0.id, target) }
        }
        return order.sorted { $0.first < $1.first }.map(\.target)
    }

    mutating func add(_ id: ID, ticket: UInt64, targets: [Target]) {
        remove(id)
        var seen: Set<Target> = []
        let distinct = targets.filter { seen.insert($0).inserted }
        waiters[id] = Waiter(ticket: ticket, targets: distinct)
        lastTicket = max(lastTicket, ticket)
        for target in distinct {
            let position = Self.position(of: ticket, in: lines[target] ?? [])
            lines[target, default: []].insert((ticket, id), at: position)
            if target.group != nil { groupLines[target.withoutGroup, default: []].insert(target) }
        }
    }

    /// Returns the waiter's targets.
    @discardableResult
    mutating func remove(_ id: ID) -> [Target] {
        guard let waiter = waiters.removeValue(forKey: id) else { return [] }
        for target in waiter.targets {
            guard var line = lines.removeValue(forKey: target) else { continue }
            let start = Self.position(of: waiter.ticket, in: line)
            if let index = line[start...].firstIndex(where: { $0.id == id }) { line.remove(at: index) }
            if !line.isEmpty { lines[target] = line } else if target.group != nil { forgetGroupLine(target) }
        }
        return waiter.targets
    }

    private mutating func forgetGroupLine(_ target: Target) {
        let stream: Target = target.withoutGroup
        groupLines[stream]?.remove(target)
        if groupLines[stream]?.isEmpty == true { groupLines[stream] = nil }
        expiries[target] = nil
    }

    /// Returns those of the first `count` waiters that were not woken yet.
    mutating func wake(_ target: Target, count: Int, now: UInt64) -> [ID] {
        let woken = (lines[target] ?? []).prefix(count).map(\.id).filter { waiters[$0]?.wokenAt == nil }
        for id in woken { waiters[id]?.wokenAt = now }
        return woken
    }

    /// Removes waiters that will not try again. Returns those that are woken in their place.
    mutating func cancel(_ ids: [ID], now: UInt64) -> [ID] {
        let vacated = ids.flatMap { id in
            let wasWoken = waiters[id]?.wokenAt != nil
            let targets = remove(id)
            return wasWoken ? targets : []
        }
        return vacated.compactMap { target in
            guard let next = lines[target]?.first(where: { waiters[$0.id]?.wokenAt == nil })?.id else { return nil }
            waiters[next]?.wokenAt = now
            return next
        }
    }

    /// The waiters of these senders, and those that were woken too long ago.
    func abandoned(by senders: Set<UInt64>, now: UInt64) -> [ID] {
        waiters.compactMap { id, waiter in
            let isLate = waiter.wokenAt.map { now >= $0 + Self.claimMilliseconds } ?? false
            return isLate || senders.contains(id.sender) ? id : nil
        }.sorted()
    }

    private static func position(of ticket: UInt64, in line: [(ticket: UInt64, id: ID)]) -> Int {
        var (low, high) = (0, line.count)
        while low < high {
            let middle = (low + high) / 2
            if line[middle].ticket < ticket { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
