internal import KVPeers
internal import KVProtocols

extension PeerSink {
    mutating func put(_ claims: [ScanClaim]) {
        put(count: claims.count)
        for claim in claims {
            put(claim.partition.rawValue)
            put(claim.digest)
            put(claim.versions)
            put(count: claim.intervals.count)
            for interval in claim.intervals {
                let stem: Key? = interval.after?.paddedStem
                put(stem != nil)
                put(stem ?? interval.after)
                put(interval.through)
                put(UInt16(clamping: interval.count))
            }
        }
    }
}

extension PeerReader {
    mutating func scanClaims() throws(PeerCodecError) -> [ScanClaim] {
        var claims: [ScanClaim] = []
        let count: Int = try readCount(minimumBytesEach: 22)
        claims.reserveCapacity(count)
        for _ in 0..<count {
            let partition = PartitionID(try number(UInt16.self))
            let (digest, versions) = (try number(UInt64.self), try number(UInt64.self))
            var intervals: [ScanClaim.Interval] = []
            for _ in 0..<(try readCount(minimumBytesEach: 5)) {
                let after: Key? = try flag() ? Key.greatest(withPrefix: try key().bytes) : try optionalKey()
                intervals.append(.init(after: after, through: try optionalKey(), count: Int(try number(UInt16.self))))
            }
            claims.append(ScanClaim(partition: partition, digest: digest, intervals: intervals, versions: versions))
        }
        return claims
    }
}

extension Key {
    /// A shorter key that `Key.greatest(withPrefix:)` pads to this one, if there is one. A listing with a delimiter
    /// continues after such a key for each group in each partition, and the padding would be most of the message.
    fileprivate var paddedStem: Key? {
        guard bytes.count == Self.maximumLength, let start = bytes.firstIndex(of: 0xF4), start > 0 else { return nil }
        let stem = Array(bytes[..<start])
        return Key.greatest(withPrefix: stem) == self ? Key(unchecked: stem) : nil
    }
}
