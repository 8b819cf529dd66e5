/// The valid range of ballots, epochs, boot counters and journal positions.
package enum CounterRange {
    /// The exclusive upper limit for counters in messages. It ensures that adding to a received counter cannot
    /// overflow.
    package static let limit: UInt64 = 1 << 62
    /// Up to this value, one message may raise a counter by any amount. Above it, a counter advances only in small
    /// steps, so one bad message cannot exhaust the range. No real cluster reaches this value: restoring a snapshot
    /// raises ballots to at most 2^61, and a disaster recovery adds at most 10^12.
    package static let plausibleLimit: UInt64 = 3 << 60
    /// The equivalent of `plausibleLimit` for node IDs. A recovery advances the IDs by about a million.
    package static let plausibleNodeLimit = NodeID(1 << 31)
    /// The end of the year 9999, in seconds since 1970. Later times cannot be formatted.
    package static let maximumUnixSeconds: UInt64 = 253_402_300_799
}

/// A field of a heartbeat or its reply is out of range: no release of this software sends such a value.
package struct RangeError: Error, Hashable, CustomStringConvertible {
    package let field: String

    package var description: String { "the field \(field) is out of range" }

    fileprivate static func require(_ field: String, _ isValid: Bool) throws(RangeError) {
        guard isValid else { throw RangeError(field: field) }
    }

    fileprivate static func require(_ field: String, counters: UInt64?...) throws(RangeError) {
        try require(field, counters.allSatisfy { $0 ?? 0 < CounterRange.limit })
    }
}

/// The limits for the fields of heartbeats and their replies.
private enum Limit {
    /// The maximum length of names, addresses and versions, in bytes.
    static let textBytes: Int = 4_096
    static let stringsPerList: Int = 16
    static let nodeCount: Int = 1_024
    static let replicaCount: Int = 32
    static let levels: ClosedRange<Int> = ClusterLevel.oldestStored...1_000
    /// The maximum of a statistic, chosen so that its sum over all nodes and partitions fits in an `Int`.
    static let metric: UInt64 = 1 << 48
}

extension Heartbeat {
    /// Validates the ranges of all fields, and returns the heartbeat with its statistics clamped. Call this on every
    /// decoded heartbeat. Statistics are clamped instead of rejected, because they are estimates, and a wrong estimate
    /// must not get a node removed from the cluster. O(size).
    package func validated() throws(RangeError) -> Heartbeat {
        try RangeError.require("boot or durable", counters: boot, durable)
        try RangeError.require("map_epoch or pending_fence", counters: mapEpoch, pendingFence)
        try RangeError.require("level", level.map(Limit.levels.contains) ?? true)
        try RangeError.require("weight", weight.map((1...10_000).contains) ?? true)
        let texts: [String?] = [
            name, address, peerAddress, controlAddress, zone, backend, backendName, version, launch?.workingDirectory,
        ]
        try RangeError.require("name, address or version", texts.allSatisfy { $0?.utf8.count ?? 0 <= Limit.textBytes })
        let lists: [[NodeID]?] = [unreachable, unstable, unnamed, dropped, system?.lagging] + leading.map(\.lagging)
        try RangeError.require("list of nodes", lists.allSatisfy { $0?.count ?? 0 <= Limit.nodeCount })
        let strings: [[String]] = [
            launch.map { [$0.directory] + ($0.arguments ?? []) } ?? [], dropClaimants ?? [], notes ?? [],
        ]
        try RangeError.require(
            "launch, drop_claimants or notes",
            strings.allSatisfy {
                $0.count <= Limit.stringsPerList && $0.allSatisfy { $0.utf8.count <= Limit.textBytes }
            })
        try RangeError.require("leading", leading.count <= Slot.count)
        try RangeError.require("following", following?.count ?? 0 <= Slot.count)
        for entry in leading + (system.map { [$0] } ?? []) {
            try RangeError.require("leading", counters: entry.ballot.counter, entry.epoch)
        }
        try holdings?.validate()
        return clamped
    }

    private var clamped: Heartbeat {
        func clamp(_ metric: UInt64) -> UInt64 { min(metric, Limit.metric) }
        var result: Heartbeat = self
        (result.keys, result.bytesOnDisk) = (clamp(keys), clamp(bytesOnDisk))
        (result.unflushed, result.bytesReusable) = (unflushed.map(clamp), bytesReusable.map(clamp))
        result.bytesReserved = bytesReserved.map(clamp)
        result.bytesFree = bytesFree.map(clamp)
        result.bytesForMoves = bytesForMoves.map(clamp)
        result.wallMilliseconds = wallMilliseconds.map { min($0, CounterRange.maximumUnixSeconds * 1_000) }
        result.certificateEnd = certificateEnd.map { min($0, CounterRange.maximumUnixSeconds) }
        result.caExpiry = caExpiry.map { min($0, CounterRange.maximumUnixSeconds) }
        for (index, entry) in leading.enumerated() {
            result.leading[index].progress = entry.progress.map {
                Progress(
                    keys: clamp($0.keys), keysLeft: clamp($0.keysLeft), bytes: clamp($0.bytes),
                    bytesLeft: clamp($0.bytesLeft))
            }
        }
        if var traffic {
            let bucketCount: Int = Traffic.stepMilliseconds.count + 1
            traffic.reads = traffic.reads.prefix(bucketCount).map(clamp)
            traffic.writes = traffic.writes.prefix(bucketCount).map(clamp)
            (traffic.refused, traffic.unknown) = (clamp(traffic.refused), clamp(traffic.unknown))
            result.traffic = traffic
        }
        result.failures = failures?.prefix(FailedRequests.maximumSeriesCount).map {
            FailedRequests(
                isWrite: $0.isWrite, cause: $0.cause, node: $0.node,
                partitions: Array($0.partitions.prefix(Slot.count)),
                sinceFirst: clamp($0.sinceFirst), sinceLast: clamp($0.sinceLast))
        }
        result.absences = absences?.suffix(Absence.maximumCount).map {
            Absence(
                nodes: Array($0.nodes.prefix(Limit.nodeCount)), sinceStart: clamp($0.sinceStart),
                sinceEnd: $0.sinceEnd.map(clamp))
        }
        result.backendChange?.percent = min(max(backendChange?.percent ?? 0, 0), 100)
        return result
    }
}

extension HeartbeatReply {
    /// Validates the ranges of all fields. Call this on every decoded reply. O(size).
    package func validated() throws(RangeError) -> HeartbeatReply {
        try RangeError.require("mapEpoch, fence or ballot", counters: mapEpoch, fence, ballot?.counter)
        try RangeError.require("missedBy", missedBy?.count ?? 0 <= Limit.nodeCount)
        try RangeError.require("silent", silent?.count ?? 0 <= Limit.nodeCount)
        try map?.validate()
        return self
    }
}

extension Holdings {
    fileprivate func validate() throws(RangeError) {
        try RangeError.require("holdings", counters: highest)
        // One more for the system partition.
        try RangeError.require("holdings", partitions.count <= Slot.count + 1)
        try RangeError.require("holdings", partitions.allSatisfy(\.membership.isInRange))
        try map?.validate()
    }
}

extension ClusterMap {
    fileprivate func validate() throws(RangeError) {
        try RangeError.require("map.epoch", counters: epoch)
        try RangeError.require("map.level", Limit.levels.contains(level))
        try RangeError.require(
            "map.partitions", partitions.count.nonzeroBitCount == 1 && partitions.count <= Slot.count)
        try RangeError.require("map.partitions", partitions.allSatisfy(\.isInRange) && system?.isInRange != false)
        try RangeError.require("map.nodes", nodes.count <= Limit.nodeCount && Set(nodes.map(\.id)).count == nodes.count)
        try RangeError.require("map.nodes", Set(nodes.map(\.name)).count == nodes.count)
        try RangeError.require("map.nodes", nodes.allSatisfy { $0.boot < CounterRange.limit })
        try RangeError.require("map.dropped", dropped?.count ?? 0 <= Limit.nodeCount)
    }
}

extension Membership {
    /// The highest of the membership's epoch and its join epochs.
    package var highestEpoch: UInt64 { joined.reduce(epoch) { max($0, $1.epoch) } }

    /// Whether all fields are in the ranges that a controller can publish.
    package var isInRange: Bool {
        func isValidMemberSet(_ nodes: [NodeID]) -> Bool {
            nodes.count <= Limit.replicaCount && Set(nodes).count == nodes.count
        }
        let sizes: [Int] = [quorum, previousQuorum].compactMap { $0 }.flatMap { [$0.write, $0.read] }
        return highestEpoch < CounterRange.limit && isValidMemberSet(members) && isValidMemberSet(previous ?? [])
            && joined.count <= 2 * Limit.replicaCount && sizes.allSatisfy((1...Quorum.recovery.read).contains)
    }
}
