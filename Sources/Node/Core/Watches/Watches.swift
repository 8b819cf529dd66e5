import KVProtocols
import KVReplication
import KVTransport

/// A question for changes that waits until there are some.
struct WaitingWatch {
    /// The position up to which changes were examined; it also moves past changes that the question does not match.
    var partitions: [WatchedPartition]
    let prefix: [UInt8]
    let values: Bool
    let askedAt: UInt64
    let deadline: UInt64
    let completion: @Sendable (PeerReply?) -> Void

    var found: [ChosenChange] = []
    var foundBytes = 0
    var lost: [PartitionID] = []
    var unable: [PartitionID] = []
    /// All partitions were examined once.
    var isBegun = false
    /// The first version of a partition was found, with which the watcher begins.
    var hasBeginnings = false
    var isAnswered = false
}

/// The watchers: other nodes, on behalf of their clients, and this one. Each question is answered once, and the watcher
/// asks again from where the answer ended, so a slow listener uses no memory here.
struct Watches {
    static let maximum = 4_096
    /// The limit of changes in one answer.
    private static let changesAtOnce = 1_000
    private static let bytesAtOnce = 1 << 20
    /// A watcher that asks again at once gets all changes of this many milliseconds in one answer.
    private static let gatherMilliseconds: UInt64 = 5
    /// Partitions whose changes were not known at the first look are examined again at this interval.
    private static let lookMilliseconds: UInt64 = 20

    /// Returns the changes of a partition after a version, up to a limit; `nil` when this node has no replica of it.
    typealias Look = (PartitionID, Version?, _ prefix: [UInt8], _ limit: Int) -> Changes?

    private var waiting: [WaitingWatch] = []
    /// The partitions with changes since the last look.
    private var news: Set<PartitionID> = []
    private var lookedAt: UInt64 = 0

    mutating func note(changesIn partition: PartitionID) { news.insert(partition) }

    mutating func add(_ watch: WaitingWatch) {
        guard waiting.count < Self.maximum else { return watch.completion(nil) }
        waiting.append(watch)
    }

    /// To be called at the end of each turn. Costs nothing without watchers, and little while nothing changes.
    mutating func tell(now: UInt64, _ look: Look) {
        defer { news.removeAll(keepingCapacity: true) }
        guard !waiting.isEmpty else { return }
        let isDue = now >= lookedAt + Self.lookMilliseconds
        if isDue { lookedAt = now }
        var answered = false
        for index in waiting.indices {
            let everywhere = isDue || !waiting[index].isBegun
            Self.update(&waiting[index], news: news, everywhere: everywhere, look)
            guard isComplete(waiting[index], now: now) else { continue }
            waiting[index].answer()
            answered = true
        }
        if answered { waiting.removeAll { $0.isAnswered } }
    }

    /// Static, because passing `self` along with an element of `waiting` would copy the whole array for every watch.
    private static func update(_ watch: inout WaitingWatch, news: Set<PartitionID>, everywhere: Bool, _ look: Look) {
        guard everywhere || !news.isEmpty else { return }
        watch.isBegun = true
        for (index, watched) in watch.partitions.enumerated()
        where (everywhere || news.contains(watched.partition)) && !watch.unable.contains(watched.partition) {
            let room = Self.changesAtOnce - watch.found.count
            guard room > 0, watch.foundBytes < Self.bytesAtOnce else { return }
            switch look(watched.partition, watched.version, watch.prefix, room) {
            case .told(let changes, let upTo):
                if watched.version == nil { watch.hasBeginnings = true }
                watch.partitions[index].version = upTo
                watch.take(changes)
            case .lost(let upTo):
                watch.lost.append(watched.partition)
                watch.partitions[index].version = upTo
            case .notYet: break
            case .notLeading, nil: watch.unable.append(watched.partition)
            }
        }
    }

    private func isComplete(_ watch: WaitingWatch, now: UInt64) -> Bool {
        if now >= watch.deadline || !watch.lost.isEmpty || !watch.unable.isEmpty { return true }
        if watch.hasBeginnings, watch.partitions.allSatisfy({ $0.version != nil }) { return true }
        return !watch.found.isEmpty && now >= watch.askedAt + Self.gatherMilliseconds
    }

    /// Ends all questions, as the node stops.
    mutating func end() {
        for watch in waiting { watch.completion(nil) }
        waiting.removeAll()
    }
}

extension WaitingWatch {
    fileprivate mutating func answer() {
        completion(.changes(found, reached: partitions, lost: lost, unable: unable))
        isAnswered = true
    }

    fileprivate mutating func take(_ changes: [ChosenChange]) {
        for change in changes where change.key.bytes.starts(with: prefix) && !change.key.isProbe {
            var change = change
            if !values, change.record.value != nil { change.record.value = [] }
            found.append(change)
            foundBytes += change.key.bytes.count + (change.record.value?.count ?? 0)
        }
    }
}
