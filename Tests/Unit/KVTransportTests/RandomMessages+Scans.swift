import KVPeers
import KVProtocols
import KVReplication

extension RandomMessages {
    mutating func scanMessages() -> [PeerMessage] {
        let claims = (0..<number(below: 5)).map { _ in
            ScanClaim(
                partition: partition(), digest: word(), intervals: (0..<number(below: 5)).map { _ in interval() },
                versions: word())
        }
        let confirmation = ReadConfirmation(epoch: word(), ballot: version().ballot, bucket: word(), version: word())
        return [
            .request(id: word(), .confirmedGet(partition(), key(), confirmation, timeoutMilliseconds: 250)),
            .request(id: word(), .confirmScans(claims, prefix: bytes(20))),
            .reply(id: word(), .scansConfirmed(claims.map(\.partition))),
        ]
    }

    private mutating func interval() -> ScanClaim.Interval {
        let starts: [Key?] = [nil, key(), Key.greatest(withPrefix: key().bytes)]
        return .init(after: starts[number(below: 3)], through: flag() ? key() : nil, count: number(below: 5_000))
    }
}
