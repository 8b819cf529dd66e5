import KVProtocols
import KVSimulator
import Testing

@testable import KVReplication

/// Tests the changes that a leader reports: the log in isolation, and where it ends. The simulator checks that whole
/// replica groups report every change.
@Suite struct WatchingTests {
    private static let ballot = Ballot(counter: 3, node: NodeID(1))

    private static func version(_ sequence: UInt64, of ballot: Ballot = ballot) -> Version {
        Version(ballot: ballot, sequence: sequence)
    }

    private static func change(_ sequence: UInt64, bytes: Int = 1) -> ChosenChange {
        let key = Key(unchecked: Array("key\(sequence)".utf8))
        return ChosenChange(
            key: key, record: Record(key: key, version: version(sequence), value: [UInt8](repeating: 1, count: bytes)))
    }

    @Test func nothingIsReportedUntilAllInFlightWritesAreChosen() {
        var log = ChangeLog(ballot: Self.ballot, nextSequence: 4, lastProposedSequence: 6, now: 0)
        for sequence in 4...6 as ClosedRange<UInt64> {
            #expect(log.awaitsEarlierProposals)
            log.appendChosen(Self.change(sequence))
        }
        #expect(!log.awaitsEarlierProposals)
        log.appendChosen(Self.change(7))
        // A new watcher begins after the sixth change.
        #expect(log.changes(after: Self.version(6), limit: 10).changes.map(\.record.version) == [Self.version(7)])
    }

    /// The case of seed 17980481234 of `swarm`: a record that only its leader has is corrupted there, and repaired with
    /// the older one that all other members have. That must not be reported to watchers.
    @Test func anOlderRecordThatReplacesACorruptOneIsFlaggedAsAVersionDecrease() throws {
        let key = try Key("k")
        var recent = RecentChanges(capacity: 8, highestVersion: .zero)
        recent.addChange(key, from: nil, to: Self.version(1))
        recent.addChange(key, from: Self.version(1), to: Self.version(5))
        #expect(recent.changedKeys(after: Self.version(2)).map(\.hasDecreased) == [false])
        // Nothing is recorded when the record is corrupted.
        recent.addChange(key, from: .zero, to: Self.version(1))
        #expect(recent.changedKeys(after: Self.version(2)).map(\.hasDecreased) == [true])
        recent.addChange(key, from: Self.version(1), to: Self.version(6))
        #expect(
            recent.changedKeys(after: Self.version(2)).map(\.hasDecreased) == [true], "5 was never there for anybody")
        #expect(recent.changedKeys(after: Self.version(5)).map(\.hasDecreased) == [false])
    }

    @Test func aPageReportsWhetherMoreChangesFollow() {
        var log = ChangeLog(ballot: Self.ballot, nextSequence: 1, lastProposedSequence: 0, now: 0)
        for sequence in 1...5 as ClosedRange<UInt64> { log.appendChosen(Self.change(sequence)) }
        let page = log.changes(after: Self.version(1), limit: 2)
        #expect(page.changes.map(\.record.version.sequence) == [2, 3] && !page.areAll)
        let rest = log.changes(after: Self.version(3), limit: 2)
        #expect(rest.changes.map(\.record.version.sequence) == [4, 5] && rest.areAll)
        #expect(log.changes(after: Self.version(5), limit: 2).areAll)
    }

    @Test(arguments: [1, 4_000]) func theLogIsBoundedAndTracksItsFloor(bytes: Int) {
        var log = ChangeLog(ballot: Self.ballot, nextSequence: 1, lastProposedSequence: 0, now: 0)
        for sequence in 1...10_000 as ClosedRange<UInt64> { log.appendChosen(Self.change(sequence, bytes: bytes)) }
        let burst = log.changes(after: log.startVersion, limit: .max).changes.count / ChangeLog.burstFactor
        #expect(burst <= ChangeLog.maximumEntries && burst * bytes <= ChangeLog.maximumBytes)
        for now in [0, ChangeLog.gracePeriod] { log.age(now: now) }
        let kept = log.changes(after: log.startVersion, limit: .max).changes
        #expect(kept.count <= ChangeLog.maximumEntries && kept.count * bytes <= ChangeLog.maximumBytes)
        #expect(kept.count >= min(ChangeLog.maximumEntries, ChangeLog.maximumBytes / (bytes + 8)) / 2)
        #expect(kept.first?.record.version.sequence == log.startVersion.sequence + 1)
        #expect(kept.last?.record.version.sequence == 10_000)
    }

    /// Every round writes more than the limits, as an import does.
    @Test(arguments: [1, 4_000]) func aWatcherThatAsksWithinTheGracePeriodMissesNothingOfABurst(bytes: Int) {
        var log = ChangeLog(ballot: Self.ballot, nextSequence: 1, lastProposedSequence: 0, now: 0)
        let count = UInt64(2 * min(ChangeLog.maximumEntries, ChangeLog.maximumBytes / bytes))
        for round in 0..<10 as Range<UInt64> {
            let sequences = round * count + 1...(round + 1) * count
            for sequence in sequences { log.appendChosen(Self.change(sequence, bytes: bytes)) }
            for time in 0..<ChangeLog.gracePeriod { log.age(now: round * ChangeLog.gracePeriod * 4 / 3 + time) }
            let changes = log.changes(after: Self.version(round * count), limit: .max).changes
            #expect(changes.map(\.record.version.sequence) == Array(sequences))
        }
    }

    @Test func anOversizedValueIsKeptWhileItIsTheNewest() {
        var log = ChangeLog(ballot: Self.ballot, nextSequence: 1, lastProposedSequence: 0, now: 0)
        let changes = [Self.change(1, bytes: 2 * ChangeLog.maximumBytes), Self.change(2)]
        log.appendChosen(changes[0])
        for now in [0, ChangeLog.gracePeriod] { log.age(now: now) }
        #expect(log.changes(after: .zero, limit: 9).changes.map(log.withValue) == [changes[0]])
        #expect(log.history(under: Self.ballot, maximumBytes: .max).changes == [changes[0]])
        log.appendChosen(changes[1])
        #expect(log.changes(after: .zero, limit: 9).changes.map(log.withValue) == [nil, changes[1]])
        let history = log.history(under: Self.ballot, maximumBytes: .max)
        #expect(history.changes == [changes[1]] && history.floor == Self.version(1))
    }

    @Test func recentChangesTrackTheVersionAfterWhichTheyAreComplete() {
        var recent = RecentChanges(capacity: 4, highestVersion: Self.version(.max))
        #expect(recent.completeAfter == Self.version(.max))
        let next = Ballot(counter: 4, node: NodeID(2))
        let key = { (number: UInt64) in Key(unchecked: Array("key\(number)".utf8)) }
        for number in 1...3 as ClosedRange<UInt64> {
            recent.addChange(key(number), from: nil, to: Self.version(number, of: next))
        }
        #expect(recent.completeAfter == Self.version(.max))
        #expect(recent.changedKeys(after: Self.version(1, of: next)).map(\.key) == [key(2), key(3)])
        #expect(recent.hasAllChanges(after: Self.version(1, of: next), under: Ballot(counter: 5, node: NodeID(1))))
        for number in 4...40 as ClosedRange<UInt64> {
            recent.addChange(key(number), from: nil, to: Self.version(number, of: next))
            if number == 20 { recent.setMark(next, digest: PartitionDigest()) }
            let complete = recent.completeAfter?.ballot == next ? recent.completeAfter?.sequence ?? 0 : 0
            #expect(recent.changedKeys(after: Self.version(complete, of: next)).count == Int(number - complete))
        }
        #expect((recent.completeAfter ?? .zero) >= Self.version(20, of: next))
    }

    /// This node cannot report changes that were chosen and forgotten before it joined.
    @Test func afterAWipeChangesAreCompleteFromTheNextBallot() {
        var recent = RecentChanges(capacity: 4, highestVersion: Self.version(.max))
        recent.wipe()
        #expect(recent.completeAfter == nil)
        let next = Ballot(counter: 4, node: NodeID(2))
        recent.beginBallot(next)
        recent.beginBallot(Ballot(counter: 5, node: NodeID(2)))
        #expect(recent.completeAfter == Self.version(0, of: next))
    }

    /// A later leader's write may have replaced the previous leader's last change, which then left no gap.
    @Test func changesCanBeKnownCompleteForOneLeaderButNotAcrossTwo() {
        let (next, last) = (Ballot(counter: 4, node: NodeID(2)), Ballot(counter: 5, node: NodeID(1)))
        var recent = RecentChanges(capacity: 8, highestVersion: Self.version(0))
        recent.addChange(x, from: nil, to: Self.version(1))
        #expect(recent.hasAllChanges(after: Self.version(0), under: next))
        recent.addChange(x, from: Self.version(1), to: Self.version(1, of: next))
        #expect(!recent.hasAllChanges(after: Self.version(0), under: last))
        #expect(recent.hasAllChanges(after: Self.version(0, of: next), under: last))
    }

    /// Other members had the change when this node became leader, and it wrote the key before it had received the
    /// change.
    @Test func changesAreIncompleteUntilAKnownChangeIsStoredLocally() {
        let next = Ballot(counter: 4, node: NodeID(2))
        var recent = RecentChanges(capacity: 8, highestVersion: Self.version(0))
        recent.addChange(x, from: nil, to: Self.version(1))
        recent.recordMissedVersion(Self.version(2), under: next)
        #expect(!recent.hasAllChanges(after: Self.version(1), under: next))
        recent.addChange(x, from: Self.version(1), to: Self.version(2))
        #expect(recent.hasAllChanges(after: Self.version(1), under: next))
    }

    // MARK: - After an election

    /// The current leader's response to a watcher that knows everything up to `version`.
    private func changes(_ script: Script, after version: Version?) throws -> Changes {
        let leader = try #require(script.leader)
        let store = try #require(script.stores[leader])
        var machine = try #require(script.machines[leader])
        defer { script.machines[leader] = machine }
        return machine.changes(after: version, limit: 99, now: script.now, store: store)
    }

    private func begin(_ script: Script) throws -> Version {
        script.elect()
        var position: Version?
        if case .reported(_, let upTo) = try changes(script, after: nil) { position = upTo }
        return try #require(position, "the leader does not tell")
    }

    private static func values(_ changes: Changes) -> [String]? {
        guard case .reported(let reported, _) = changes else { return nil }
        return reported.map { $0.record.value.map { String(decoding: $0, as: UTF8.self) } ?? "deleted" }
    }

    private let x = Key(unchecked: Array("x".utf8))

    @Test func aNewLeaderReportsEveryChangeOfAKey() throws {
        let script = Script()
        let position = try begin(script)
        for value in ["1", "2", "3"] { script.ask(.put(x, value)) }
        script.ask(.delete(x, .none))
        script.ask(.put(x, "4"))
        script.crash(NodeID(1))
        script.run(milliseconds: 3_000)
        script.ask(.put(x, "5"))
        #expect(Self.values(try changes(script, after: position)) == ["1", "2", "3", "deleted", "4", "5"])
    }

    /// The value that replaced the change does not reveal it.
    @Test func aNewLeaderThatMayHaveMissedAChangeReportsALoss() throws {
        let script = Script()
        let position = try begin(script)
        script.ask(.put(x, "1"))
        script.loses = { if case .accept = $0.outgoing.message { $0.outgoing.to == NodeID(2) } else { false } }
        #expect(script.ask(.put(x, "2"))?.version != nil)
        script.loses = { _ in false }
        script.ask(.put(x, "3"))
        script.crash(NodeID(1))
        script.run(milliseconds: 3_000)
        #expect(script.leader == NodeID(2))
        #expect(try changes(script, after: position) == .notYet, "the old leader's log may still arrive")
        script.run(milliseconds: 3_000)
        guard case .lost(let upTo) = try changes(script, after: position) else {
            Issue.record("a change is missing, and nothing says so")
            return
        }
        #expect(Self.values(try changes(script, after: upTo)) == [])
    }

    /// A leader may write the older value again under a new version, which watchers get as a repeat.
    @Test(arguments: [[1], [2, 1]] as [[UInt32]])
    func anOlderRecordThatReplacesACorruptOneIsNotDelivered(leaders: [UInt32]) throws {
        let script = Script()
        script.elect()
        script.ask(.put(x, "older"))
        let position = try begin(script)
        script.loses = { if case .accept = $0.outgoing.message { true } else { false } }
        script.ask(.put(x, "alone"))
        script.stores[NodeID(1)]?.corrupt(x, wholly: false)
        script.step(NodeID(1), .resign)
        script.loses = { _ in false }
        for leader in leaders {
            script.handOver(to: leader)
            script.run(milliseconds: 3_000)
        }
        #expect(script.leader == NodeID(1) && script.ask(.get(x))?.text == "older")
        switch try changes(script, after: position) {
        case .lost: break
        case .reported(let found, _):
            #expect(found.allSatisfy { $0.record.version > position && $0.record.value == Array("older".utf8) })
        case let other: Issue.record("\(other) instead of changes or a reset")
        }
    }

    /// A replacement in progress may never be chosen. It is not reported, but the change that it replaces is.
    @Test func anInFlightWriteDoesNotHideTheChangeThatItReplaces() throws {
        let script = Script()
        let position = try begin(script)
        script.ask(.put(x, "one"))
        script.step(try #require(script.leader), .resign)
        script.run(milliseconds: 2_000)
        _ = try changes(script, after: nil)
        script.loses = { if case .accept = $0.outgoing.message { true } else { false } }
        _ = script.ask(.put(x, "two"), at: try #require(script.leader))
        #expect(Self.values(try changes(script, after: position)) == ["one"])
        script.loses = { _ in false }
        script.run(milliseconds: 2_000)
        #expect(Self.values(try changes(script, after: position)) == ["one", "two"])
    }

    // MARK: - Versions that no leader assigned

    @Test func aPositionFromANonexistentLeaderIsReportedAsLost() throws {
        let script = Script()
        let position = try begin(script)
        let unknown = Version(ballot: Ballot(counter: position.ballot.counter + 9, node: NodeID(2)), sequence: 5)
        #expect(try changes(script, after: unknown) == .notYet)
        script.run(milliseconds: 400)
        #expect(try changes(script, after: unknown) == .lost(upTo: position))
        #expect(script.leader == NodeID(1))
    }

    /// A deposed leader must not treat its successor's versions as invented.
    @Test func aLeaderWithoutFollowersDoesNotReportANewerPositionAsLost() throws {
        let script = Script()
        let position = try begin(script)
        let later = Version(ballot: Ballot(counter: position.ballot.counter + 1, node: NodeID(2)), sequence: 5)
        #expect(try changes(script, after: later) == .notYet)
        script.loses = { $0.outgoing.to == NodeID(1) && $0.from != NodeID(1) }
        script.run(milliseconds: 400)
        #expect(try changes(script, after: later) == .notYet)
        script.run(milliseconds: 400)
        #expect(try changes(script, after: later) == .notLeading)
    }

    @Test func aPositionBeyondTheLeadersSequenceIsReportedAsLost() throws {
        let script = Script()
        let position = try begin(script)
        script.ask(.put(x, "1"))
        let later = Version(ballot: position.ballot, sequence: position.sequence + 7)
        guard case .lost = try changes(script, after: later) else {
            Issue.record("it waits for changes that it would have to pass over")
            return
        }
    }
}
