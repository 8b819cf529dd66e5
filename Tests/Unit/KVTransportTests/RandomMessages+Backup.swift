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

    private mutating func backupCursor() -> BackupCursor? {
        flag() ? BackupCursor(scan: version(), offset: word()) : nil
    }
}
