import KVProtocols
import KVReplication
import KVTransport
import KVPeers

extension RandomMessages {
    mutating func backupMessages() -> [PeerMessage] {
        var request = BackupRequest(id: word(), prefix: bytes(20), cursor: backupCursor())
        request.acknowledged = word()
        let (key, states) = (self.key(), BackupReply.State.allCases)
        let reply = BackupReply(
            states[number(below: states.count)], records: [KeyRecord(key: key, record: record(key))],
            next: backupCursor())
        return [
            .request(id: word(), .backup(partition(), request)), .reply(id: word(), .backup(reply)),
            .request(id: word(), .versionFloor(partition(), word())),
            .request(id: word(), .application(partition(), bytes(40), mayRelay: flag())),
            .reply(id: word(), .application(bytes(40))),
        ]
    }

    mutating func backupPassMessages() -> [PeerMessage] {
        let id = BackupID(number: word(), prefix: bytes(20))
        let request = BackupRequest(
            id: word(), prefix: bytes(20), cursor: backupCursor(), pass: UInt32(truncatingIfNeeded: word()))
        return [
            .request(id: word(), .backup(partition(), request)),
            .reply(id: word(), .backup(BackupReply(.complete, next: backupCursor(), cut: version()))),
            .request(id: word(), .hold([partition()], limit: 10, .backup(id))),
            .request(id: word(), .backupStatus(id, ends: flag())),
            .reply(id: word(), .backupStatus(urgent: [partition(), partition()])),
        ]
    }

    private mutating func backupCursor() -> BackupCursor? {
        flag() ? BackupCursor(scan: version(), offset: word()) : nil
    }
}
