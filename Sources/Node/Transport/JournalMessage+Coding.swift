internal import KVPeers
internal import KVProtocols

/// Encodes the `JournalMessage`s with which nodes detect a rolled-back data directory. The tag is followed by nothing
/// (`query`), a `JournalMark` (`reached`), or a flag and an optional mark (`lastKnownMark`). A mark is a durable
/// position in a node's journal. Its layout is: node ID u32, incarnation u64, boot counter u64, nonce u64, position
/// u64.
extension PeerSink {
    mutating func put(journal message: JournalMessage) {
        switch message {
        case .query:
            put(PeerTag.journalQuery.rawValue)
        case .lastKnownMark(let mark):
            put(PeerTag.journalLastKnownMark.rawValue)
            put(UInt8(mark == nil ? 0 : 1))
            if let mark { put(mark: mark) }
        case .reached(let mark):
            put(PeerTag.journalReached.rawValue)
            put(mark: mark)
        }
    }

    private mutating func put(mark: JournalMark) {
        put(mark.node.rawValue)
        for number in [mark.incarnation, mark.boot, mark.nonce, mark.position] { put(number) }
    }
}

extension PeerReader {
    mutating func journalMark() throws(PeerCodecError) -> JournalMark {
        JournalMark(
            node: NodeID(try number(UInt32.self)), incarnation: try number(UInt64.self), boot: try number(UInt64.self),
            nonce: try number(UInt64.self), position: try number(UInt64.self))
    }
}
