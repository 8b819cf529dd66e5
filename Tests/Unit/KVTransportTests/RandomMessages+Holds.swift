import KVPeers
import KVProtocols
import KVReplication

extension RandomMessages {
    mutating func holdMessages() -> [PeerMessage] {
        var trimming = ListTrimming()
        (trimming.delimiter, trimming.end, trimming.countsOnly) = (bytes(4), flag() ? key() : nil, flag())
        let subject = HoldSubject.page(
            prefix: bytes(20), after: flag() ? key() : nil, limit: UInt32(truncatingIfNeeded: word()), values: flag(),
            trimming)
        let release = HoldRelease(
            hold: flag() ? word() : nil, barriers: somePartitions(), confirmations: heldPartitions())
        var result = HoldResult()
        (result.intact, result.broken, result.confirmed) = (somePartitions(), somePartitions(), somePartitions())
        let page = PeerReply.list(
            records(), resumeAfter: flag() ? key() : nil, unavailable: somePartitions(),
            TrimmedParts(keyCount: number(below: 4_096)))
        if flag() { result.page = HoldResult.Page(page) }
        return [
            .request(id: word(), .hold(somePartitions(), limit: UInt32(truncatingIfNeeded: word()), subject)),
            .reply(id: word(), .held(id: word(), heldPartitions())),
            .request(id: word(), .release(release)), .reply(id: word(), .released(result)),
        ]
    }

    private mutating func somePartitions() -> [PartitionID] { (0..<number(below: 5)).map { _ in partition() } }

    private mutating func heldPartitions() -> [HeldPartition] {
        somePartitions().map {
            HeldPartition(partition: $0, cut: PartitionCut(epoch: word(), ballot: ballot(), sequence: word()))
        }
    }
}
