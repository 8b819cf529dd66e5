internal import KVProtocols
internal import KVReplication

extension PeerSink {
    mutating func put(backup id: BackupID) {
        put(id.number)
        put(count: id.prefix.count)
        put(id.prefix)
    }

    mutating func put(backup request: BackupRequest) {
        put(backup: request.backupID)
        put(cursor: request.cursor)
        put(request.acknowledged)
        if let pass = request.pass { put(pass) }
    }

    mutating func put(backup reply: BackupReply) {
        put(reply.state.rawValue)
        put(reply.records)
        put(cursor: reply.next)
        if reply.cut != nil { put(reply.cut) }
    }

    private mutating func put(cursor: BackupCursor?) {
        put(cursor?.scan)
        if let cursor { put(cursor.offset) }
    }
}

extension PeerReader {
    mutating func backupID() throws(PeerCodecError) -> BackupID {
        BackupID(number: try number(UInt64.self), prefix: try bytes(try readCount(minimumBytesEach: 1)))
    }

    mutating func backupRequest(hasPass: Bool) throws(PeerCodecError) -> BackupRequest {
        let id: BackupID = try backupID()
        var request = BackupRequest(id: id.number, prefix: id.prefix, cursor: try backupCursor())
        request.acknowledged = try number(UInt64.self)
        if hasPass { request.pass = try number(UInt32.self) }
        return request
    }

    /// Reads a page of a backup. The records' checksums are not verified here, because the client verifies them.
    mutating func backupReply(hasCut: Bool) throws(PeerCodecError) -> BackupReply {
        guard let state = BackupReply.State(rawValue: try number(UInt8.self)) else { throw .malformed(.message) }
        return BackupReply(
            state, records: try records(), next: try backupCursor(), cut: hasCut ? try optionalVersion() : nil)
    }

    private mutating func backupCursor() throws(PeerCodecError) -> BackupCursor? {
        guard let scan = try optionalVersion() else { return nil }
        return BackupCursor(scan: scan, offset: try number(UInt64.self))
    }
}
