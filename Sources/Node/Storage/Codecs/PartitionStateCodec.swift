import KVProtocols

/// The binary form of `PartitionState`, little-endian, as stored in the journal and the backend's metadata:
///
///     u8 format (1 or 2) | u64 membership epoch | members | u8 whether previous follows | previous | joined
///     | u64 promised counter | u32 promised node | u64 purge epoch
///
/// `members` and `previous` are lists of nodes: a u16 count, followed by a u32 per node. `joined` is a u16 count,
/// followed by a u32 node and a u64 epoch per entry.
///
/// Format 2 ends with the membership's quorum sizes, one byte each: the write and read sizes of the members, then those
/// of the previous members. A missing size is 0. Only states with quorum sizes use format 2, so that binaries of
/// cluster level 5 can read all other states.
enum PartitionStateCodec {
    private static let formatWithoutQuorumSizes: UInt8 = 1
    private static let formatWithQuorumSizes: UInt8 = 2

    static func encode(_ state: PartitionState) -> [UInt8] {
        var writer = ByteWriter()
        let hasQuorumSizes = state.membership.isSized
        writer.writeInteger(hasQuorumSizes ? formatWithQuorumSizes : formatWithoutQuorumSizes)
        writer.writeInteger(state.membership.epoch)
        encode(state.membership.members, into: &writer)
        writer.writeInteger(UInt8(state.membership.previous == nil ? 0 : 1))
        if let previous = state.membership.previous { encode(previous, into: &writer) }
        writer.writeInteger(UInt16(state.membership.joined.count))
        for joined in state.membership.joined {
            writer.writeInteger(joined.node.rawValue)
            writer.writeInteger(joined.epoch)
        }
        writer.writeInteger(state.promised.counter)
        writer.writeInteger(state.promised.node.rawValue)
        writer.writeInteger(state.purgeEpoch)
        if hasQuorumSizes {
            for quorum in [state.membership.quorum, state.membership.previousQuorum] {
                writer.writeInteger(UInt8(clamping: quorum?.write ?? 0))
                writer.writeInteger(UInt8(clamping: quorum?.read ?? 0))
            }
        }
        return writer.bytes
    }

    /// Decodes a state. Returns `nil` unless the bytes are exactly one state.
    static func decode(_ bytes: UnsafeRawBufferPointer) -> PartitionState? {
        var reader = ByteReader(bytes)
        guard let format = reader.readInteger(UInt8.self), formatWithoutQuorumSizes...formatWithQuorumSizes ~= format,
            let epoch = reader.readInteger(UInt64.self),
            let members = decodeNodes(&reader), let hasPrevious = reader.readInteger(UInt8.self), hasPrevious <= 1
        else { return nil }
        var previous: [NodeID]?
        if hasPrevious == 1 {
            guard let nodes = decodeNodes(&reader) else { return nil }
            previous = nodes
        }
        guard let count = reader.readInteger(UInt16.self) else { return nil }
        var joined: [Membership.Joined] = []
        for _ in 0..<count {
            guard let node = reader.readInteger(UInt32.self), let joinedEpoch = reader.readInteger(UInt64.self) else {
                return nil
            }
            joined.append(Membership.Joined(node: NodeID(node), epoch: joinedEpoch))
        }
        guard let counter = reader.readInteger(UInt64.self), let node = reader.readInteger(UInt32.self),
            let purgeEpoch = reader.readInteger(UInt64.self)
        else { return nil }
        var membership = Membership(epoch: epoch, members: members, previous: previous, joined: joined)
        if format == formatWithQuorumSizes {
            guard let quorum = decodeQuorum(&reader), let previousQuorum = decodeQuorum(&reader) else { return nil }
            membership.quorum = quorum.value
            membership.previousQuorum = previousQuorum.value
        }
        guard reader.isAtEnd else { return nil }
        return PartitionState(
            membership: membership, promised: Ballot(counter: counter, node: NodeID(node)),
            purgeEpoch: purgeEpoch)
    }

    /// Decodes a pair of quorum sizes. Returns `nil` for invalid bytes. Otherwise `value` holds the sizes, or is `nil`
    /// if they are missing (stored as 0). The tuple exists only to distinguish these two kinds of `nil`.
    private static func decodeQuorum(_ reader: inout ByteReader) -> (value: Quorum?, Void)? {
        guard let write = reader.readInteger(UInt8.self), let read = reader.readInteger(UInt8.self),
            (write == 0) == (read == 0)
        else { return nil }
        return (write == 0 ? nil : Quorum(write: Int(write), read: Int(read)), ())
    }

    private static func encode(_ nodes: [NodeID], into writer: inout ByteWriter) {
        writer.writeInteger(UInt16(nodes.count))
        for node in nodes { writer.writeInteger(node.rawValue) }
    }

    private static func decodeNodes(_ reader: inout ByteReader) -> [NodeID]? {
        guard let count = reader.readInteger(UInt16.self) else { return nil }
        var nodes: [NodeID] = []
        for _ in 0..<count {
            guard let node = reader.readInteger(UInt32.self) else { return nil }
            nodes.append(NodeID(node))
        }
        return nodes
    }
}
