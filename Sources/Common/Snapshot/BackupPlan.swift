package import KVProtocols

/// A client's decisions while it downloads partitions as of one moment. It has no I/O and no clock: the caller performs
/// each `next` step, and reports its result. Times are monotonic, in milliseconds.
///
/// The client copies each partition, has the cluster take a cut, and then downloads the keys that have changed. The
/// download is finished once every partition has completed a pass under that cut.
package struct BackupPlan<Cursor> {
    package enum Step {
        /// Request a page, and call `received`. Later records of a key replace earlier ones. If `cursor` is `nil`, the
        /// page replaces all earlier records of the partition.
        case fetch(partition: Int, pass: UInt32, cursor: Cursor?)
        /// Request the status, which keeps the scans alive, and call `polled`.
        case poll
        /// Request a cut, and call `tookCut` or `missedCut`.
        case cut
        case pause(milliseconds: UInt64)
        /// Wait for a page that is in flight, and call `received`.
        case receive
        case finished
        case failed(Failure)
    }

    package enum Page {
        case more(Cursor)
        case complete(Cursor, cut: Version?)
        case lost, overflowed
        /// The request failed, and may be repeated.
        case unavailable
    }

    package enum Failure: Hashable, Sendable {
        case unavailable(partition: Int)
        /// The partition's scan was lost too often.
        case unstable(partition: Int)
        /// Keys change faster than they are downloaded, and the nodes' memory cannot cover the difference.
        case outrun
        /// Every partition responds, but no cut succeeds.
        case noCut
    }

    private struct Copy {
        var cursor: Cursor?
        var pass: UInt32 = 0
        var isCopied = false
        var restarts = 0
        var unavailableSince: UInt64?
    }

    /// How long a partition may be unavailable, and how long cuts may fail.
    package static var patience: UInt64 { 30_000 }
    package static var maximumAttempts: Int { 20 }
    private static var pollInterval: UInt64 { 250 }
    private static var retryInterval: UInt64 { 100 }

    private let partitions: Range<Int>
    private var copies: [Copy]
    /// The partitions whose pass is not complete, the next one last.
    private var queue: [Int]
    /// The cut that has passed, as long as every completed pass belongs to it.
    private var cuts: [Int: Version]?
    private var abandonedCuts = 0
    private var cutsFailingSince: UInt64?
    /// Since when some node has been short of memory for this backup.
    private var crowdedSince: UInt64?
    private var nextPollAt: UInt64
    private var retryAt: UInt64 = 0
    private var failure: Failure?

    package init(partitions: Range<Int>, now: UInt64) {
        self.partitions = partitions
        copies = partitions.map { _ in Copy() }
        queue = partitions.reversed()
        nextPollAt = now + Self.pollInterval
    }

    private subscript(partition: Int) -> Copy {
        get { copies[partition - partitions.lowerBound] }
        set { copies[partition - partitions.lowerBound] = newValue }
    }

    /// - Parameter isOutputFull: whether the output lags behind. Copying then waits, unless a node is short of memory.
    /// - Parameter inFlight: the partitions whose pages have been requested and not reported. Only other partitions'
    ///   pages are requested at the same time.
    /// - Parameter isNodeBusy: whether the node has other clients. Pages are then requested one at a time, unless a
    ///   node is short of memory, because a slower download could fail.
    package func next(now: UInt64, isOutputFull: Bool = false, inFlight: Set<Int> = [], isNodeBusy: Bool = false)
        -> Step
    {
        let step: Step = step(now: now, isOutputFull: isOutputFull, skipping: inFlight)
        if case .fetch = step, !isNodeBusy || crowdedSince != nil { return step }
        return inFlight.isEmpty ? step : .receive
    }

    private func step(now: UInt64, isOutputFull: Bool, skipping inFlight: Set<Int>) -> Step {
        if let failure { return .failed(failure) }
        if queue.isEmpty, cuts != nil { return .finished }
        if now >= nextPollAt { return .poll }
        if now < retryAt { return .pause(milliseconds: retryAt - now) }
        guard let partition = queue.last(where: { !inFlight.contains($0) }) else { return .cut }
        let copy: Copy = self[partition]
        if isOutputFull, !copy.isCopied, crowdedSince == nil { return .pause(milliseconds: 10) }
        return .fetch(partition: partition, pass: copy.pass, cursor: copy.cursor)
    }

    /// Reports the result of `Step.fetch`.
    package mutating func received(_ page: Page, of partition: Int, now: UInt64) {
        let unavailableSince: UInt64 = self[partition].unavailableSince ?? now
        self[partition].unavailableSince = nil
        switch page {
        case .more(let cursor):
            self[partition].cursor = cursor
        case .complete(let cursor, let cut):
            (self[partition].cursor, self[partition].isCopied) = (cursor, true)
            if let index = queue.lastIndex(of: partition) { queue.remove(at: index) }
            if let cuts, cut != cuts[partition] { abandonCut() }
        case .lost:
            restart(partition, orFail: .unstable(partition: partition))
        case .overflowed:
            restart(partition, orFail: .outrun)
        case .unavailable:
            (self[partition].unavailableSince, retryAt) = (unavailableSince, now + Self.retryInterval)
            if now >= unavailableSince + Self.patience { failure = .unavailable(partition: partition) }
        }
    }

    /// Reports the result of `Step.poll`.
    /// - Parameter urgent: the partitions whose changes should be downloaded now, the most urgent first.
    package mutating func polled(urgent: [Int], now: UInt64) {
        nextPollAt = now + Self.pollInterval
        crowdedSince = urgent.isEmpty ? nil : crowdedSince ?? now
        if let crowdedSince, now >= crowdedSince + 2 * Self.patience { failure = .outrun }
        for partition in urgent.reversed() where partitions.contains(partition) {
            let index: Int? = queue.firstIndex(of: partition)
            // A new pass would discard the cut.
            if cuts == nil { self[partition].pass &+= 1 } else if index == nil { continue }
            if let index { queue.remove(at: index) }
            queue.append(partition)
        }
    }

    /// Reports that `Step.cut` has passed, with each partition's first excluded version.
    package mutating func tookCut(_ cuts: [Int: Version], now: UInt64) {
        let missing: [Int] = partitions.filter { cuts[$0] == nil }
        guard missing.isEmpty else { return missedCut(unavailable: missing, now: now) }
        (self.cuts, cutsFailingSince, queue) = (cuts, nil, partitions.reversed())
    }

    /// Reports that `Step.cut` has failed. A page of each `unavailable` partition then shows whether its scan is lost.
    package mutating func missedCut(unavailable: [Int], now: UInt64) {
        let since: UInt64 = cutsFailingSince ?? now
        (cutsFailingSince, retryAt) = (since, now + Self.retryInterval)
        queue = partitions.reversed().filter(unavailable.contains)
        if now >= since + Self.patience { failure = .noCut }
    }

    /// Continues a finished download with a later cut, because the client cannot use this moment.
    package mutating func rejectCut(now: UInt64) { (cuts, retryAt) = (nil, now + Self.retryInterval) }

    private mutating func abandonCut() {
        cuts = nil
        abandonedCuts += 1
        if abandonedCuts >= Self.maximumAttempts { failure = .outrun }
    }

    private mutating func restart(_ partition: Int, orFail failure: Failure) {
        // The other partitions may change during the new copy, so the cut has to be repeated.
        cuts = nil
        cutsFailingSince = nil
        let old: Copy = self[partition]
        self[partition] = Copy(pass: old.pass &+ 1, restarts: old.restarts + 1)
        if old.restarts + 1 >= Self.maximumAttempts { self.failure = failure }
    }
}
