import KVProtocols
import KVReplication
import KVTransport
import KVPeers

/// Messages of every case with random content.
struct RandomMessages {
    private var random: SplitMix64

    init(seed: UInt64) {
        random = SplitMix64(seed: seed)
    }

    /// One message of each case, with random variants of its content.
    mutating func everyCase() -> [PeerMessage] {
        basicCases() + scanMessages() + backupMessages() + watchCases() + trimmedListings() + timeMessages()
            + holdMessages()
            + backupPassMessages()
    }

    private mutating func timeMessages() -> [PeerMessage] {
        [
            .time(.query(sentAt: word(), hasStepped: flag())),
            .time(.reading(queriedAt: word(), wall: word(), agreed: flag() ? word() : nil)),
        ]
    }

    private mutating func trimmedListings() -> [PeerMessage] {
        var trimming = ListTrimming()
        (trimming.delimiter, trimming.end, trimming.countsOnly) = (bytes(4) + [47], flag() ? key() : nil, flag())
        trimming.valueBytes = flag() ? number(below: 5_000) : nil
        let entries = records()
        let sizes = flag() ? entries.map { _ in number(below: 9_000) } : []
        let trimmed = TrimmedParts(valueSizes: sizes, keyCount: 1 + number(below: 4_096))
        return [
            .request(
                id: word(), .list([partition()], prefix: bytes(20), after: key(), limit: 7, values: flag(), trimming)),
            .reply(id: word(), .list(entries, resumeAfter: flag() ? key() : nil, unavailable: [partition()], trimmed)),
        ]
    }

    private mutating func watchCases() -> [PeerMessage] {
        let key = key()
        let change = ChosenChange(key: key, record: record(key), transaction: flag() ? version() : nil)
        let history = ChangeHistory(floor: version(), changes: [change], lastVersions: [version(), version()])
        return [
            .machine(partition(), header(), .predecessor(ballot(), flag() ? history : nil)),
            .request(id: word(), .saveCursor(checkpoint: word(), bytes(50))),
            .request(id: word(), .cursor(checkpoint: word())), .reply(id: word(), .cursor(bytes(50))),
        ]
    }

    private mutating func basicCases() -> [PeerMessage] {
        (0..<35).map { .machine(partition(), header(), message($0)) }
            + (0..<10).map { .request(id: word(), request($0)) } + (0..<21).map { .reply(id: word(), reply($0)) }
    }

    mutating func number(below bound: Int) -> Int { Int.random(in: 0..<bound, using: &random) }

    mutating func bytes(_ maximum: Int) -> [UInt8] {
        (0..<number(below: maximum + 1)).map { _ in UInt8.random(in: 0...255, using: &random) }
    }

    mutating func word() -> UInt64 { [0, 1, UInt64.max, random.next()][number(below: 4)] }
    mutating func flag() -> Bool { Bool.random(using: &random) }
    mutating func integer() -> Int { Int(truncatingIfNeeded: word()) }
    mutating func node() -> NodeID { NodeID(UInt32(truncatingIfNeeded: word())) }
    mutating func partition() -> PartitionID { PartitionID(UInt16(truncatingIfNeeded: word())) }
    mutating func ballot() -> Ballot { Ballot(counter: word(), node: node()) }
    mutating func version() -> Version { Version(ballot: ballot(), sequence: word()) }

    mutating func key() -> Key {
        let length = [1, 30, Key.maximumLength][number(below: 3)]
        let letters = (0..<length).map { _ in UInt8.random(in: 1...127, using: &random) }
        return flag() || length < 2 ? Key(unchecked: letters) : Key(unchecked: letters.dropLast(2) + [0xC3, 0xA4])
    }

    mutating func record(_ key: Key) -> Record {
        Record(key: key, version: version(), value: flag() ? bytes(200) : nil, expiresAt: word())
    }

    mutating func header() -> Header { Header(epoch: word(), ballot: ballot(), purgeEpoch: word()) }

    mutating func membership() -> Membership {
        let members = (0..<number(below: 5)).map { _ in node() }
        let previous = flag() ? (0..<number(below: 5)).map { _ in node() } : nil
        let joined = Set(members + (previous ?? [])).map { Membership.Joined(node: $0, epoch: word()) }
        var membership = Membership(epoch: word(), members: members, previous: previous, joined: joined)
        membership.quorum = Quorum(write: 1 + number(below: 9), read: 1 + number(below: 9))
        if previous != nil { membership.previousQuorum = flag() ? .recovery : membership.quorum }
        return membership
    }

    mutating func digest() -> PartitionDigest {
        PartitionDigest(buckets: (0..<PartitionDigest.bucketCount).map { _ in word() })!
    }

    mutating func message(_ index: Int) -> Message {
        let key = key()
        switch index {
        case 0: return .preVote(membership(), isForced: flag())
        case 1: return .preVoteGranted
        case 2: return .prepare(membership(), isForced: flag())
        case 3: return .promised(digest(), .absent)
        case 4: return .accept(key, record(key))
        case 5: return .accepted(sequence: word())
        case 6: return .copy(key, record(key))
        case 7: return .copied(key, version())
        case 8: return .confirm(round: word())
        case 9: return .confirmed(round: word())
        case 10: return .query(round: word(), key)
        case 11: return .queryResult(round: word(), key, flag() ? record(key) : nil)
        case 12: return .digest(round: word())
        case 13: return .digested(round: word(), digest())
        case 14: return .walk(round: word(), buckets: word(), after: flag() ? key : nil)
        case 15:
            let entries = (0..<number(below: 20)).map { _ in WalkPage.Entry(key: self.key(), version: version()) }
            return .walked(round: word(), WalkPage(entries: entries, next: flag() ? key : nil))
        case 16: return .tombstone(key, version())
        case 17: return .tombstoneHeld(key, version(), holds: flag())
        case 18: return .purge(key, version())
        case 19: return .leadershipRequest
        case 20: return .handOver
        case 21: return .resigned
        case 22: return .install(membership())
        case 23:
            let keys = (0..<number(below: 20)).map { _ in self.key() }
            return .recentVersions(round: word(), buckets: word(), asOfPromise: flag(), keys: keys)
        case 24:
            let entries = (0..<number(below: 20)).map { _ in
                RecentVersions.Entry(key: self.key(), version: flag() ? version() : nil)
            }
            return .recentVersionsFound(
                round: word(), flag() ? RecentVersions(digest: digest(), entries: entries) : nil)
        case 25: return .copyAll(round: word(), records())
        case 26: return .copiedAll(round: word())
        case 28: return .register(register())
        case 29: return .promised(digest(), .found(register()))
        case 30: return .promised(digest(), .corrupt)
        case 31:
            let keys = (0..<number(below: 5)).map { _ in self.key() }
            return .verify(round: word(), VersionClaim(keys: keys, buckets: word(), versions: word()))
        case 32: return .verified(round: word())
        case 33: return .apply(word() / 4..<word() / 2 + .max / 2, mayWait: flag())
        case 34: return .applied(word() / 4..<word() / 2 + .max / 2)
        default:
            return .rejected(
                Rejection(
                    reason: Rejection.Reason(rawValue: UInt8(number(below: 5)))!, promised: ballot(), epoch: word(),
                    purgeEpoch: word()))
        }
    }

    mutating func register() -> Register {
        let entries = (0..<number(below: 4)).map { _ in
            let expected = (0..<number(below: 4)).map { _ in Register.Expectation(key: key(), version: version()) }
            return Register.Entry(expected: expected, writes: records())
        }
        return Register(version: version(), entries: entries)
    }

    private mutating func transaction() -> Transaction {
        let tests = (0..<number(below: 5)).map { _ in
            let expectations: [Transaction.Test.Expectation] = [
                .value(bytes(20)), .version(version()), .present, .absent,
            ]
            return Transaction.Test(key(), expectations[number(below: 4)])
        }
        let branches = (0..<2).map { _ in
            (0..<number(below: 5)).map { _ in
                [
                    Operation.get(key()), .put(key(), value: bytes(300), expiresAt: word(), .none),
                    .delete(key(), .none),
                    .increment(
                        key(), by: Int64(bitPattern: word()),
                        expiresAt: word()),
                ][number(below: 4)]
            }
        }
        var result = Transaction(tests: tests, then: branches[0], otherwise: branches[1])
        if tests.count % 2 == 1 { result.readLimit = 8_192 }
        return result
    }

    mutating func records() -> [KeyRecord] {
        (0..<number(below: 10)).map { _ in
            let key = key()
            return KeyRecord(key: key, record: record(key))
        }
    }

    mutating func condition() -> Condition {
        switch number(below: 5) {
        case 0: .none
        case 1: .present
        case 2: .absent
        case 4: .renewal(version())
        default: .version((0..<number(below: 4)).map { _ in version() })
        }
    }

    mutating func request(_ index: Int) -> PeerRequest {
        let timeout = UInt32(truncatingIfNeeded: word())
        let key = key()
        switch index {
        case 0: return .operation(partition(), .get(key), timeoutMilliseconds: timeout)
        case 1:
            return .operation(
                partition(), .put(key, value: bytes(300), expiresAt: word(), condition()),
                timeoutMilliseconds: timeout)
        case 2: return .operation(partition(), .delete(key, condition()), timeoutMilliseconds: timeout)
        case 3:
            return .operation(
                partition(), .increment(key, by: Int64(bitPattern: word())), timeoutMilliseconds: timeout)
        case 4: return .operation(partition(), .barrier, timeoutMilliseconds: timeout)
        case 5:
            return .list(
                (0..<number(below: 64)).map { _ in partition() }, prefix: bytes(20), after: flag() ? key : nil,
                limit: timeout, values: flag())
        case 6: return .replica(partition(), key)
        case 7: return .watch(watched(), prefix: bytes(20), values: flag(), waitMilliseconds: timeout)
        case 9: return .operation(partition(), .transaction(transaction()), timeoutMilliseconds: timeout)
        default: return .detour(partition(), .get(key), timeoutMilliseconds: timeout)
        }
    }

    private mutating func watched() -> [WatchedPartition] {
        (0..<number(below: 64)).map { _ in
            WatchedPartition(partition: partition(), version: flag() ? version() : nil)
        }
    }

    mutating func reply(_ index: Int) -> PeerReply {
        let key = key()
        switch index {
        case 0: return .outcome(.value(record(key)))
        case 1: return .outcome(.absent)
        case 2: return .outcome(.barrierPassed)
        case 3:
            return .outcome(
                .written(
                    version(), acks: integer(), required: integer(),
                    value: flag() ? Int64(bitPattern: word()) : nil))
        case 4: return .outcome(.conditionFailed(current: flag() ? version() : nil))
        case 5: return .outcome(.notANumber(current: version()))
        case 6: return .outcome(.unknown(acked: integer(), required: integer()))
        case 7: return .outcome(.rejected(.notLeader(leader: flag() ? node() : nil)))
        case 8: return .outcome(.rejected(.electing))
        case 9: return .outcome(.rejected(.noQuorum(reachable: integer(), required: integer())))
        case 10:
            return .outcome(
                .rejected(number(below: 2) == 0 ? .tooLarge : .overloaded))
        case 11: return .outcome(.rejected(.timeout))
        case 12: return .outcome(.rejected(.failed))
        case 13: return .outcome(.rejected(.full))
        case 14:
            let resumeAfter = flag() ? self.key() : nil
            return .list(
                records(), resumeAfter: resumeAfter, unavailable: (0..<number(below: 5)).map { _ in partition() })
        case 15: return .replica(.holds(record(key), isLeader: flag()))
        case 16: return .replica(.missing(isLeader: flag()))
        case 17: return .replica(.corruptRecord(isLeader: flag()))
        case 19:
            return .outcome(
                .transacted(
                    flag(), [.value(record(key)), .absent, .written(version(), acks: 2, required: 2, value: 7)]))
        default:
            let isTogether = index == 20
            let changes = records().map {
                ChosenChange(key: $0.key, record: $0.record, transaction: isTogether && flag() ? version() : nil)
            }
            return .changes(
                changes, reached: watched(), lost: (0..<number(below: 5)).map { _ in partition() },
                unavailable: (0..<number(below: 5)).map { _ in partition() })
        }
    }
}

/// `PeerMessage` itself need not be comparable.
struct Compared: Equatable {
    let message: PeerMessage

    static func == (left: Self, right: Self) -> Bool {
        switch (left.message, right.message) {
        case (.machine(let a, let b, let c), .machine(let d, let e, let f)): a == d && b == e && c == f
        case (.request(let a, let b), .request(let c, let d)): a == c && b == d
        case (.reply(let a, let b), .reply(let c, let d)): a == c && b == d
        case (.time(let a), .time(let b)): a == b
        default: false
        }
    }
}
