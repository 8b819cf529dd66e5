import KVProtocols
import Testing

@testable import KVStorage

/// Checks the policy's rules on generated states.
@Suite struct SpacePolicyTests {
    private typealias Case = (policy: SpacePolicy, write: SpacePolicy.Write)

    private static let cases: [Case] = {
        var random = SplitMix64(seed: 1)
        func pick<Value>(_ values: Value...) -> Value { values[Int(random.below(UInt64(values.count)))] }
        func size() -> Int { Int(random.below(1 << pick(1, 12, 20, 24, 25, 27, 28))) }
        return (0..<30_000).map { _ in
            let space = FreeSpace(
                free: size(), reusable: pick(0, size()), diskReserve: pick(0, 32 << 20, 128 << 20),
                unflushed: pick(0, size() / 8), unjournaled: pick(0, size() / 8), journalAllocated: pick(0, 16 << 20),
                journalReserveLeft: pick(nil, 7 << 20, 56 << 20), ballast: pick(1 << 20, 8 << 20),
                ballastFileSize: 256 << 10)
            var policy = SpacePolicy(
                disk: pick(.writable, .writable, .writable, .low, .low, .blocked, .corrupt),
                writeBuffer: pick(.belowLimit, .belowLimit, .belowLimit, .overLimit, .overTwiceLimit),
                flushBacklog: pick(.belowLimit, .belowLimit, .overLimit, .overTwiceLimit),
                isFlushBlocked: pick(false, false, true), space: pick(space, space, space, nil))
            // A ballast that is in use makes the disk count as full.
            policy.acceptsDeletesOnly = policy.disk != .writable && pick(false, true)
            var write = pick(
                .init(.deletes, bytes: 0), .init(.reclaimNotes, bytes: 200),
                SpacePolicy.Write(.values, bytes: 1 + size()))
            (write.isBlockedByPeers, write.fitsPartitionAllowance) = (
                write.kind == .values && pick(false, false, true), pick(true, false)
            )
            // Only in this state does a large write reach the arithmetic.
            guard pick(false, true) else { return (policy, write) }
            return (SpacePolicy(space: space), SpacePolicy.Write(.values, bytes: 1 + Int(random.below(32 << 20))))
        }
    }()

    /// Returns the first state that breaks a rule. The rule must apply to enough of them to mean something.
    private func counterexample(where applies: (Case) -> Bool, rule: (Case) -> Bool) -> String? {
        let selected = Self.cases.filter(applies)
        #expect(selected.count > 100)
        return selected.first { !rule($0) }.map { "\($0)" }
    }

    private func decide(_ state: Case) -> SpacePolicy.Decision { state.policy.decideAsLeader(write: state.write) }

    @Test func `a full disk accepts deletes and notes while its journal works`() {
        let found = counterexample(
            where: { $0.policy.disk == .low && $0.write.kind != .values },
            rule: { decide($0) == .accept && $0.policy.decideAsFollower(valueBytes: 0) == .accept })
        #expect(found == nil)
    }

    /// The cases of a full disk, with a removal of up to 4 MiB and a journal that has used some of its reserve.
    private static let removals: [Case] = cases.enumerated().compactMap { index, state in
        var policy = state.policy
        let capacity = policy.space?.journalReserveLeft ?? 0
        policy.space?.journalReserveCapacity = capacity
        policy.space?.acceptedWhileFull = capacity * (index % 4) / 3
        return policy.disk == .writable ? nil : (policy, SpacePolicy.Write(.removals, bytes: 1 << (index % 23)))
    }

    @Test func `a full disk accepts a removal while its reserve is unused`() {
        let unused = Self.removals.filter { policy, _ in
            policy.disk == .low && policy.writeBuffer == .belowLimit
                && policy.space.map { $0.journalReserveLeft == 56 << 20 && $0.acceptedWhileFull + $0.unjournaled == 0 }
                    == true
        }
        #expect(unused.count > 20)
        #expect(unused.allSatisfy { decide($0) == .accept })
    }

    @Test func `a follower stores a removal even if other writes have since used half of its reserve`() {
        let accepted = Self.removals.filter { decide($0) == .accept }
        #expect(accepted.count > 100)
        for (var policy, write) in accepted {
            let half = (policy.space?.journalReserveCapacity ?? 0) / 2
            policy.space?.acceptedWhileFull += half
            policy.space?.unflushed += half
            policy.space?.unjournaled += half
            #expect(policy.mayUseReserve(bytes: write.bytes))
        }
    }

    @Test func `values cannot use the share for deletes in the segment that follows the reserve`() {
        let space = FreeSpace(
            free: 0, journalAllocated: 16 << 20, journalReserveCapacity: 56 << 20, ballast: 8 << 20,
            ballastFileSize: 256 << 10,
            usedBallast: 4 << 20, isBallastShort: true)
        #expect(space.journalBytesForValues == 8 << 20)
    }

    @Test func `a delete never waits for a flush`() {
        #expect(counterexample(where: { $0.write.kind == .deletes }, rule: { decide($0) != .delay }) == nil)
    }

    @Test func `a write is rejected as full only for lack of space`() {
        let found = counterexample(
            where: { decide($0) == .full && $0.policy.disk == .writable && !$0.write.isBlockedByPeers },
            rule: { policy, write in
                guard let space = policy.space, policy.flushBacklog == .belowLimit else { return false }
                return space.free < 2 * (write.bytes * 5 / 4 + space.unflushed) + space.diskReserve
            })
        #expect(found == nil)
    }

    @Test func `a follower stores what a leader in the same state accepts`() {
        let found = counterexample(
            where: { decide($0) == .accept },
            rule: { $0.policy.decideAsFollower(valueBytes: $0.write.kind == .values ? $0.write.bytes : 0) == .accept })
        #expect(found == nil)
    }

    @Test func `a write that the reserves could not finish leaves the disk reserve untouched`() {
        let found = counterexample(
            where: {
                decide($0) == .accept
                    && $0.write.bytes > $0.policy.space.map { $0.journalReserveLeft ?? $0.ballast } ?? .max
            },
            rule: { policy, write in policy.space.map { $0.free + $0.reusable - write.bytes >= $0.diskReserve } == true
            }
        )
        #expect(found == nil)
    }

    /// Nodes of both releases serve one partition during a rolling upgrade.
    @Test func `the decisions differ from those of release 0_3 in only two cases`() {
        let differs: (Case) -> Bool = { decide($0) != ReleasedPolicy($0.policy).decideAsLeader(write: $0.write) }
        let found = counterexample(where: differs) { policy, write in
            // The write buffer of a full disk would otherwise never be flushed.
            if policy.disk == .low, policy.writeBuffer == .overTwiceLimit {
                return policy.decideAsLeader(write: write) == .accept
            }
            // The reserves could not finish the write.
            guard let space = policy.space, write.bytes > space.journalReserveLeft ?? space.ballast * 3 / 4 else {
                return false
            }
            return policy.decideAsLeader(write: write) == .full
                && ReleasedPolicy(policy).decideAsLeader(write: write) == .accept
        }
        #expect(found == nil)
        let asFollower = counterexample(
            where: {
                ($0.policy.decideAsFollower(valueBytes: $0.write.bytes) != .accept)
                    != ReleasedPolicy($0.policy).isTooFull($0.write.bytes)
            },
            rule: { $0.policy.disk == .low && $0.policy.writeBuffer == .overTwiceLimit && $0.write.bytes == 0 })
        #expect(asFollower == nil)
    }
}

/// The decisions of release 0.3.0, in the form that they had there.
private struct ReleasedPolicy {
    let state: SpacePolicy

    init(_ state: SpacePolicy) { self.state = state }

    func decideAsLeader(write: SpacePolicy.Write) -> SpacePolicy.Decision {
        let (rejectsWrites, isAhead) = (state.disk != .writable, state.flushBacklog != .belowLimit)
        let (freesSpace, areNotes) = (write.kind == .deletes, write.kind != .values)
        if state.disk == .corrupt { return .corrupt }
        if rejectsWrites, !(state.disk == .low && areNotes) { return .full }
        if write.isBlockedByPeers { return .full }
        if state.writeBuffer != .belowLimit {
            guard state.writeBuffer != .overTwiceLimit else { return .overloaded }
            if rejectsWrites { return .accept }
            guard !state.isFlushBlocked, write.fitsPartitionAllowance else { return .overloaded }
        }
        guard isAhead || hasSpace(write.bytes * 5 / 4) || areNotes else { return .full }
        return isAhead && !freesSpace && !rejectsWrites ? .delay : .accept
    }

    func isTooFull(_ bytes: Int) -> Bool {
        if state.writeBuffer == .overTwiceLimit || state.disk == .corrupt { return true }
        guard bytes > 0 else { return false }
        return state.acceptsDeletesOnly || state.flushBacklog == .overTwiceLimit || !hasSpace(bytes)
    }

    private func hasSpace(_ bytes: Int) -> Bool {
        guard bytes > 256 << 10, let space = state.space, bytes > space.ballast / 4 else { return true }
        let needed = bytes + space.unflushed
        let forJournal = needed <= space.journalAllocated ? 0 : needed
        return forJournal <= space.free && needed - space.reusable <= space.free - forJournal
    }
}
