internal import KVPeers
internal import KVReplication

/// Encodes the `TimeMessage`s. After the tag, a query has its time u64 and a flag. A reading has the query's time u64,
/// the wall clock u64, a flag and, if that is set, the agreed time u64.
extension PeerSink {
    mutating func put(time message: TimeMessage) {
        switch message {
        case .query(let sentAt, let hasStepped):
            put(PeerTag.timeQuery.rawValue)
            put(sentAt)
            put(UInt8(hasStepped ? 1 : 0))
        case .reading(let queriedAt, let wall, let agreed):
            put(PeerTag.timeReading.rawValue)
            put(queriedAt)
            put(wall)
            put(UInt8(agreed == nil ? 0 : 1))
            if let agreed { put(agreed) }
        }
    }
}

extension PeerReader {
    mutating func timeQuery() throws(PeerCodecError) -> TimeMessage {
        .query(sentAt: try number(UInt64.self), hasStepped: try flag())
    }

    mutating func timeReading() throws(PeerCodecError) -> TimeMessage {
        .reading(
            queriedAt: try number(UInt64.self), wall: try number(UInt64.self),
            agreed: try flag() ? try number(UInt64.self) : nil)
    }
}
