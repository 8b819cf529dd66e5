internal import KVProtocols

/// A client's position in the changes of all partitions. It holds versions, not offsets in a node's memory, so its
/// bytes are valid on any node of the cluster, even after a leader change.
public struct WatchCursor: Hashable, Sendable {
    /// The cluster that the versions belong to. They are meaningless in any other cluster.
    var cluster: UInt64
    /// The last version reported for each partition; `nil` if no change has been reported yet.
    var versions: [Version?]
    /// For a decoded sparse cursor, the ID of its checkpoint: a full cursor that is saved on some nodes, and supplies
    /// the versions that are `nil` here. See `WatchIDEncoder`.
    private(set) var checkpoint: UInt64?

    init(cluster: UInt64, partitions: Int) {
        self.cluster = cluster
        versions = [Version?](repeating: nil, count: partitions)
    }

    /// Every format must start with its number and the cluster ID, because the clients' live views read that ID.
    private enum Format: UInt8 {
        /// The cluster, a count, and the version of each partition.
        case full = 1
        /// Like `full`, but with the versions of some partitions only. A trailer follows them: the checkpoint's ID (0
        /// if there is none), the total number of partitions, and, for each version, the number of partitions skipped
        /// before it.
        case sparse = 2
    }

    /// The encoded cursor, about eight bytes per partition.
    public var bytes: [UInt8] { encode(versions, as: .full) }

    /// Encodes only the versions that differ from the checkpoint's.
    func bytes(since checkpoint: (id: UInt64, cursor: WatchCursor)?) -> [UInt8] {
        let changed = versions.indices.filter { versions[$0] != checkpoint?.cursor.versions[$0] }
        var bytes = encode(changed.map { versions[$0] }, as: .sparse)
        WatchCursor.appendVarint(checkpoint?.id ?? 0, to: &bytes)
        WatchCursor.appendVarint(UInt64(versions.count), to: &bytes)
        for (previous, index) in zip([-1] + changed, changed) {
            WatchCursor.appendVarint(UInt64(index - previous - 1), to: &bytes)
        }
        return bytes
    }

    /// Fills in the missing versions from a saved checkpoint. Returns `nil` if the checkpoint has a different cluster
    /// or partition count.
    func fillingMissingVersions(from saved: WatchCursor) -> WatchCursor? {
        guard saved.cluster == cluster, saved.versions.count == versions.count else { return nil }
        var full = saved
        full.versions = zip(versions, saved.versions).map { $0 ?? $1 }
        return full
    }

    private func encode(_ versions: [Version?], as format: Format) -> [UInt8] {
        var bytes = [format.rawValue]
        withUnsafeBytes(of: cluster.littleEndian) { bytes += $0 }
        WatchCursor.appendVarint(UInt64(versions.count), to: &bytes)
        var previousBallot = Ballot.zero
        for version in versions {
            // Adjacent partitions often have the same ballot: the same leader, from the same election.
            let ballot = version?.ballot ?? .zero
            WatchCursor.appendVarint(ballot == previousBallot ? 0 : ballot.counter + 1, to: &bytes)
            if ballot != previousBallot { WatchCursor.appendVarint(UInt64(ballot.node.rawValue), to: &bytes) }
            WatchCursor.appendVarint(version.map { $0.sequence + 1 } ?? 0, to: &bytes)
            previousBallot = ballot
        }
        return bytes
    }

    /// Decodes a cursor. Returns `nil` if the bytes are not a valid cursor.
    public init?(bytes: [UInt8]) {
        var remaining = bytes[...]
        guard let format = remaining.popFirst().flatMap({ Format(rawValue: $0) }), remaining.count >= 8 else {
            return nil
        }
        cluster = remaining.prefix(8).reversed().reduce(0) { $0 << 8 | UInt64($1) }
        remaining = remaining.dropFirst(8)
        guard let count = WatchCursor.takeVarint(&remaining), count <= UInt64(remaining.count) else { return nil }
        versions = []
        versions.reserveCapacity(Int(count))
        var previousBallot = Ballot.zero
        for _ in 0..<count {
            guard let counter = WatchCursor.takeVarint(&remaining) else { return nil }
            if counter > 0 {
                guard let node = WatchCursor.takeVarint(&remaining).flatMap({ UInt32(exactly: $0) }) else { return nil }
                previousBallot = Ballot(counter: counter - 1, node: NodeID(node))
            }
            guard let sequence = WatchCursor.takeVarint(&remaining) else { return nil }
            versions.append(sequence == 0 ? nil : Version(ballot: previousBallot, sequence: sequence - 1))
        }
        guard format == .full || readSparseTrailer(&remaining), remaining.isEmpty else { return nil }
    }

    /// Reads the trailer of the sparse format and moves the versions to their partitions. Returns whether the trailer
    /// is valid.
    private mutating func readSparseTrailer(_ remaining: inout ArraySlice<UInt8>) -> Bool {
        guard let id = WatchCursor.takeVarint(&remaining), let count = WatchCursor.takeVarint(&remaining),
            count <= 16_384
        else {
            return false
        }
        var all = [Version?](repeating: nil, count: Int(count))
        var next: UInt64 = 0
        for version in versions {
            guard let skipped = WatchCursor.takeVarint(&remaining), skipped < count - next else { return false }
            all[Int(next + skipped)] = version
            next += skipped + 1
        }
        (versions, checkpoint) = (all, id == 0 ? nil : id)
        return true
    }

    /// Writes a varint: seven bits per byte, lowest first. The eighth bit is set if more bytes follow.
    private static func appendVarint(_ number: UInt64, to bytes: inout [UInt8]) {
        var remaining = number
        while remaining > 0x7F {
            bytes.append(UInt8(truncatingIfNeeded: remaining) | 0x80)
            remaining >>= 7
        }
        bytes.append(UInt8(truncatingIfNeeded: remaining))
    }

    private static func takeVarint(_ bytes: inout ArraySlice<UInt8>) -> UInt64? {
        var number: UInt64 = 0
        for shift in stride(from: 0 as UInt64, through: 56, by: 7) {
            guard let byte = bytes.popFirst() else { return nil }
            number |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return number }
        }
        return nil
    }
}
