import KVProtocols
import KVSimulator
import Testing

@testable import KVReplication

/// Each test corrupts a machine's memory, as a bug or a flipped bit would.
@Suite struct SafetyMonitorTests {
    private let script = Script()
    private let leader = NodeID(1)
    private let follower = NodeID(2)

    init() {
        script.elect()
        script.ask(.put(x, "1"))
    }

    private func output(
        of node: NodeID, _ input: Input, corrupting corrupt: (inout PartitionMachine) -> Void
    ) throws -> Output {
        var (machine, turn) = (try #require(script.machines[node]), Turn(try #require(script.stores[node])))
        turn.now = script.now
        corrupt(&machine)
        machine.step(input, in: &turn)
        return turn.output
    }

    private func expect(_ violation: SafetyViolation, in output: Output, at line: SourceLocation = #_sourceLocation) {
        #expect(output.violation == violation, sourceLocation: line)
        #expect(output.immediate.isEmpty && output.afterPersist.isEmpty && output.replies.isEmpty, sourceLocation: line)
    }

    private var put: Input { .operation(id: 99, .put(y, "2"), wallMilliseconds: script.wallTime) }

    @Test func `a follower that forgot its promise does not vote for an older leader`() throws {
        let old = Ballot(counter: 0, node: NodeID(3))
        let record = Record(key: y, version: Version(ballot: old, sequence: 1), value: [1])
        let header = Header(epoch: script.machines[follower]!.state.membership.epoch, ballot: old, purgeEpoch: 0)
        let accept = Input.message(from: NodeID(3), header, .accept(y, record))
        #expect(try output(of: follower, accept) { _ in }.violation == nil)
        expect(.voteOutsideFences, in: try output(of: follower, accept) { $0.replica.state.promised = .zero })
    }

    @Test func `a promise that decreases or is not saved is noticed in the next step`() throws {
        expect(.stateDecreased, in: try output(of: follower, .tick) { $0.replica.state.promised = .zero })
        expect(.stateNotSaved, in: try output(of: follower, .tick) { $0.replica.state.purgeEpoch += 1 })
    }

    @Test func `a leader proposes nothing after it has promised another ballot`() throws {
        var (machine, turn) = (try #require(script.machines[leader]), Turn(try #require(script.stores[leader])))
        machine.replica.state.promised = Ballot(counter: 50, node: follower)
        turn.store.save(machine.replica.state)
        machine.step(put, in: &turn)
        expect(.leaderSuperseded, in: turn.output)
    }

    @Test func `a leader does not use a sequence number again`() throws {
        script.ask(.put(x, "2"))
        expect(.versionReused, in: try output(of: leader, put) { $0.leadership?.proposals = Proposals() })
    }

    @Test(arguments: [(0b011, true), (0b110, true), (0b010, false), (0b101, false)] as [(UInt32, Bool)])
    func `a leader needs its own promise and those of a quorum`(promises: UInt32, isEnough: Bool) throws {
        script.loses = { _ in true }
        script.handOver(to: 2)
        var (machine, turn) = (try #require(script.machines[follower]), Turn(try #require(script.stores[follower])))
        var candidacy = try #require(machine.candidacy)
        candidacy.promises = promises
        let electorate = machine.replica.electorate
        machine.replica.monitor.checkElection(candidacy, of: follower, in: electorate, &turn)
        #expect(turn.output.violation == (isEnough ? nil : .electedWithoutQuorum))
    }

    @Test func `a vote cannot be sent without waiting for the disk`() throws {
        var turn = Turn(try #require(script.stores[follower]))
        let header = try #require(script.machines[follower]).replica.header
        turn.send(.confirmed(round: 1), to: leader, header)
        #expect(turn.output.violation == nil)
        turn.send(.accepted(sequence: 1), to: leader, header)
        #expect(turn.output.violation == .voteBeforeSync)
    }
}
