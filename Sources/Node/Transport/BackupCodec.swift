internal import KVProtocols
internal import KVReplication

extension PeerSink {
    mutating func put(backup request: BackupRequest) {
        put(request.id)
        put(count: request.prefix.count)
        put(request.prefix)
        put(cursor: request.cursor)
        put(request.acknowledged)
    }

    mutating func put(backup reply: BackupReply) {
        put(reply.state.rawValue)
        put(reply.records)
        put(cursor: reply.next)
    }

    private mutating func put(cursor: BackupCursor?) {
        put(cursor?.scan)
        if let cursor { put(cursor.offset) }
    }
}

extension PeerReader {
    mutating func backupRequest() throws(PeerCodecError) -> BackupRequest {
        let id = try number(UInt64.self)
        let prefix = try bytes(try readCount(minimumBytesEach: 1))
        var request = BackupRequest(id: id, prefix: prefix, cursor: try backupCursor())
        request.acknowledged = try number(UInt64.self)
        return request
    }

    /// Reads a page of a backup. The records' checksums are not verified here, because the client verifies them.
    mutating func backupReply() throws(PeerCodecError) -> BackupReply {
        guard let state = BackupReply.State(rawValue: try number(UInt8.self)) else { throw .malformed(.message) }
        return BackupReply(state, records: try records(), next: try backupCursor())
    }

    private mutating func backupCursor() throws(PeerCodecError) -> BackupCursor? {
        guard let scan = try optionalVersion() else { return nil }
        return BackupCursor(scan: scan, offset: try number(UInt64.self))
    }
}
