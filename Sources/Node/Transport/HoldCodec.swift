internal import KVPeers
internal import KVProtocols
internal import KVReplication

/// The first byte of a `HoldSubject`.
enum PeerHoldSubjectTag: UInt8 {
    case page = 1
    case backup = 2
}

/// The layout of the messages that take a cut across partitions.
extension PeerSink {
    mutating func put(_ subject: HoldSubject) {
        switch subject {
        case .page(let prefix, let after, let limit, let values, let trimming):
            put(PeerHoldSubjectTag.page.rawValue)
            put(count: prefix.count)
            put(prefix)
            put(after)
            put(limit)
            put(values)
            put(trimming)
        case .backup(let id):
            put(PeerHoldSubjectTag.backup.rawValue)
            put(backup: id)
        }
    }

    mutating func put(held partitions: [HeldPartition]) {
        put(count: partitions.count)
        for held in partitions {
            put(held.partition.rawValue)
            put(held.cut.epoch)
            put(held.cut.ballot)
            put(held.cut.sequence)
        }
    }

    mutating func put(_ release: HoldRelease) {
        put(release.hold != nil)
        if let hold = release.hold { put(hold) }
        put(release.barriers)
        put(held: release.confirmations)
    }

    mutating func put(_ result: HoldResult) {
        put(result.intact)
        put(result.broken)
        put(result.confirmed)
        put(result.page != nil)
        guard let page = result.page else { return }
        put(page.resumeAfter)
        put(page.unavailable)
        put(page.entries)
        put(page.trimmed)
    }
}

extension PeerReader {
    mutating func holdSubject() throws(PeerCodecError) -> HoldSubject {
        guard let tag = PeerHoldSubjectTag(rawValue: try number(UInt8.self)) else { throw .malformed(.message) }
        switch tag {
        case .page:
            return .page(
                prefix: try bytes(try readCount(minimumBytesEach: 1)), after: try optionalKey(),
                limit: try number(UInt32.self), values: try flag(), try trimming())
        case .backup:
            return .backup(try backupID())
        }
    }

    mutating func heldPartitions() throws(PeerCodecError) -> [HeldPartition] {
        let count: Int = try readCount(minimumBytesEach: 30)
        var partitions: [HeldPartition] = []
        partitions.reserveCapacity(count)
        for _ in 0..<count {
            let partition = PartitionID(try number(UInt16.self))
            let cut = PartitionCut(
                epoch: try number(UInt64.self), ballot: try ballot(), sequence: try number(UInt64.self))
            partitions.append(HeldPartition(partition: partition, cut: cut))
        }
        return partitions
    }

    mutating func holdRelease() throws(PeerCodecError) -> HoldRelease {
        HoldRelease(
            hold: try flag() ? try number(UInt64.self) : nil, barriers: try partitions(),
            confirmations: try heldPartitions())
    }

    mutating func holdResult() throws(PeerCodecError) -> HoldResult {
        var result = HoldResult()
        (result.intact, result.broken, result.confirmed) = (try partitions(), try partitions(), try partitions())
        if try flag() { result.page = HoldResult.Page(try list(isTrimmed: true)) }
        return result
    }
}
