import Foundation
import KVFileBackend
import KVProtocols
import KVReplication
import KVTestSupport
import KVPeers
import Logging
import Synchronization
import Testing

@testable import KVNode
@testable import KVStorage

/// The core alone, on the test's own thread: no peers, no controller, a real journal.
@Suite struct NodeCoreTests {
    private static let partitions = 4
    private static let segmentBytes = 4 << 20

    private struct Silence: PeerLinks {
        func send(_ messages: [PeerMessage], to node: NodeID) {}
    }

    /// Peers that promise and confirm everything, but do not report their versions. Node 3 holds records that no other
    /// node has.
    private final class Yielding: PeerLinks {
        private struct State {
            var responses: [CoreCommand] = []
            var recentQuestions: Set<PartitionID> = []
            var outcomes: [UInt64: Outcome] = [:]
        }

        private let state = Mutex(State())
        private let differing = {
            var digest = PartitionDigest()
            digest.update(Key(unchecked: [1]), from: nil, to: Version(ballot: .zero, sequence: 1), seed: 1)
            return digest
        }()

        /// The partitions in which node 3 was queried for its records.
        var recentQuestions: Set<PartitionID> { state.withLock { $0.recentQuestions } }

        /// The outcomes that were sent to peers for their operations, by number.
        var outcomes: [UInt64: Outcome] { state.withLock { $0.outcomes } }

        func take() -> [CoreCommand] {
            state.withLock { state in
                defer { state.responses = [] }
                return state.responses
            }
        }

        func send(_ messages: [PeerMessage], to node: NodeID) {
            for case .reply(let id, .outcome(let outcome)) in messages {
                state.withLock { $0.outcomes[id] = outcome }
            }
            for case .machine(let partition, let header, let message) in messages {
                let result: Message? =
                    switch message {
                    case .preVote: .preVoteGranted
                    case .prepare: .promised(node == NodeID(3) ? differing : PartitionDigest(), .absent)
                    case .confirm(let round): .confirmed(round: round)
                    default: nil
                    }
                state.withLock { state in
                    if case .recentVersions = message { state.recentQuestions.insert(partition) }
                    guard let result else { return }
                    state.responses.append(.peer(.received(from: node, [.machine(partition, header, result)])))
                }
            }
        }
    }

    /// Buffers the events from the storage's threads until the test takes them.
    private final class Events: Sendable {
        private let waiting = Mutex<[StorageEvent]>([])

        func put(_ event: StorageEvent) { waiting.withLock { $0.append(event) } }
        func take() -> [StorageEvent] {
            waiting.withLock { events in
                defer { events = [] }
                return events
            }
        }
    }

    private func withCore(
        links: any PeerLinks = Silence(), partitions: Int = NodeCoreTests.partitions,
        _ body: (NodeCore, DataDirectory, Events) throws -> Void
    ) throws {
        let place = try TestDirectory(isCreated: false)
        let directory = try DataDirectory(path: place.path, backendType: "file")
        let backend = try FileBackend.factory.open(BackendContext(path: place.path, partitions: partitions))
        let events = Events()
        // Nothing is flushed, so all staged changes stay in the journal.
        let storage = try NodeStorage(
            directory: directory, backend: backend, partitions: partitions,
            settings: NodeStorage.Settings(
                seed: 1, segmentBytes: Self.segmentBytes, flushDelayMilliseconds: 3_600_000),
            notify: { events.put($0) })
        let settings = NodeSettings(
            name: "worker1", clusterName: "test", policy: .standard, partitions: partitions,
            address: "127.0.0.1:1", peerAddress: "127.0.0.1:2", zone: "", backend: "file", version: "test")
        let core = NodeCore(
            settings: settings, storage: storage,
            stored: .init(
                identity: NodeIdentity(cluster: 7, node: NodeID(1), name: "worker1", incarnation: 5, boot: 1)),
            links: links, logger: Logger(label: "engine") { _ in SwiftLogNoOpLogHandler() })
        defer { storage.abandon() }
        try body(core, directory, events)
    }

    private func key(_ number: Int, of partition: PartitionID) -> Key {
        let names = (0...).lazy.map { Key(unchecked: Array("key \(number) \($0)".utf8)) }
        return names.first { $0.partition(of: Self.partitions) == partition } ?? Key(unchecked: [1])
    }

    private func record(_ key: Key, _ value: [UInt8]?) -> Record {
        Record(
            key: key, version: Version(ballot: Ballot(counter: 4, node: NodeID(2)), sequence: 1), value: value)
    }

    /// Repairing all partitions concurrently would use memory for every partition of a large node, and fill the queues
    /// in which clients wait.
    @Test func membersAreRepairedInAFewPartitionsAtATime() throws {
        let (links, partitions) = (Yielding(), 2 * RepairLimiter.maximumRepairs)
        try withCore(links: links, partitions: partitions) { core, _, events in
            let membership = Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])
            for index in 0..<partitions { core.replicas.step(PartitionID(UInt16(index)), .membership(membership)) }
            func turn(while goesOn: () -> Bool) {
                while goesOn(), core.context.storage.failure == nil {
                    core.turn(links.take() + events.take().map { .storage($0) })
                }
            }
            turn { !core.replicas.all.allSatisfy { $0.machine.isSynced } || links.recentQuestions.isEmpty }
            let start = core.context.now
            turn { core.context.now < start + 200 }
            #expect(links.recentQuestions.count == RepairLimiter.maximumRepairs)
            // Node 3 does not respond, so the repairs that wait for it yield to other partitions.
            turn { links.recentQuestions.count < partitions && core.context.now < start + 30_000 }
            #expect(links.recentQuestions.count == partitions)
        }
    }

    /// The node that sent an operation here would otherwise wait until the timeout.
    @Test func peersReceiveTheOutcomesOfTheirOperationsEvenWhenTheNodeStops() throws {
        let (links, partition) = (Yielding(), PartitionID(0))
        try withCore(links: links) { core, _, events in
            func ask(_ id: UInt64) {
                let operation = Operation.put(key(0, of: partition), value: [1], expiresAt: 0, .none)
                let request = PeerRequest.operation(partition, operation, timeoutMilliseconds: 60_000)
                core.turn([.peer(.received(from: NodeID(2), [.request(id: id, request)]))])
            }
            ask(7)
            #expect(links.outcomes == [7: .rejected(.notLeader(leader: nil))])
            core.replicas.step(partition, .membership(Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])))
            while core.replicas[partition]?.machine.isLeading != true, core.context.storage.failure == nil {
                core.turn(links.take() + events.take().map { .storage($0) })
            }
            ask(8)
            #expect(links.outcomes[8] == nil)
            core.turn([.stop { _ in }])
            guard case .unknown = links.outcomes[8] else {
                Issue.record("told \(String(describing: links.outcomes[8]))")
                return
            }
        }
    }

    @Test func anOutcomeThatAPeerCouldNotReceiveBecomesARejection() {
        let key = key(0, of: PartitionID(0))
        func sent(_ outcome: Outcome, of operation: KVReplication.Operation, isCongested: Bool = false) -> Outcome {
            PendingOperation(
                partition: PartitionID(0), operation: operation, begunAt: 0, deadline: .max,
                origin: .peer(NodeID(2), id: 1), stage: .inStateMachine
            ).outcomeForPeer(outcome, isCongested: isCongested)
        }
        let large = Outcome.value(record(key, [UInt8](repeating: 1, count: 20_000)))
        #expect(sent(large, of: .get(key)) == large)
        #expect(sent(large, of: .get(key), isCongested: true) == .rejected(.overloaded))
        let transaction = Transaction(tests: [], then: [.get(key)], otherwise: [])
        #expect(sent(.rejected(.tooLarge), of: .transaction(transaction)) == .rejected(.tooLarge))
    }

    @Test(arguments: [false, true]) func leadershipRequestOfAFlappingPeerIsDropped(isClean: Bool) throws {
        try withCore { core, _, _ in
            let peer = NodeID(9)
            core.turn([.peer(.connected(NodeID(8)))])
            for _ in 0..<2 {
                if isClean { core.turn([.peer(.received(from: peer, [PeerNotice.leaving.message]))]) }
                core.turn([.peer(.disconnected(peer)), .peer(.connected(peer))])
            }
            let header = Header(epoch: 1, ballot: .zero, purgeEpoch: 0)
            core.turn([.peer(.received(from: peer, [.machine(PartitionID(0), header, .leadershipRequest)]))])
            // The first message that is delivered creates the machine.
            #expect((core.replicas[PartitionID(0)] != nil) == isClean)
        }
    }

    @Test func fullPeersBlockValuesButNotDeletes() throws {
        try withCore { core, _, _ in
            let members = Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])
            #expect(core.cluster.adopt(.of(Array(repeating: members, count: Self.partitions))))
            let key = key(0, of: PartitionID(0))
            let put = Operation.put(key, value: [1], expiresAt: 0, .none)
            for peer in [NodeID(2), NodeID(3)] { _ = core.peers.recordConnection(peer, now: 0) }
            core.disk.recordFullPeer(NodeID(2))
            #expect(core.disk.admit(put, in: PartitionID(0), membership: members) == .accept)
            core.disk.recordFullPeer(NodeID(3))
            #expect(core.disk.admit(put, in: PartitionID(0), membership: members) == .full)
            #expect(core.disk.admit(.delete(key, .none), in: PartitionID(0), membership: members) == .accept)
        }
    }

    /// The peers never store the value, as on full disks. The page must not wait for it until the deadline.
    @Test func aValueWithoutSpaceIsListedAsUncommitted() throws {
        let (links, partition) = (Yielding(), PartitionID(0))
        try withCore(links: links) { core, _, events in
            func turn(while goesOn: () -> Bool) {
                while goesOn(), core.context.storage.failure == nil {
                    core.turn(links.take() + events.take().map { .storage($0) })
                }
            }
            let members = Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])
            #expect(core.cluster.adopt(.of(Array(repeating: members, count: Self.partitions))))
            core.replicas.step(partition, .membership(members))
            for peer in [NodeID(2), NodeID(3)] { _ = core.peers.recordConnection(peer, now: core.context.now) }
            turn { core.replicas[partition]?.machine.isSynced != true }
            let (key, deadline) = (key(0, of: partition), core.context.now + 60_000)
            let put = Operation.put(key, value: [1], expiresAt: 0, .none)
            core.operations.begin(partition, put, deadline: deadline, from: .internalRead { _ in })
            for peer in [NodeID(2), NodeID(3)] { core.disk.recordFullPeer(peer) }
            #expect(core.disk.admit(.delete(key, .none), in: PartitionID(0), membership: members) == .accept)
            let replies = Mutex<[PeerReply?]>([])
            let request = ListRequest(prefix: [], after: nil, limit: 10, values: false, localOnly: false)
            core.reads.listAsLeader([partition], request, for: NodeID(1), deadline: deadline) { reply in
                replies.withLock { $0.append(reply) }
            }
            turn { replies.withLock { $0.isEmpty } }
            guard case .list(let entries, _, let unavailable, _)?? = replies.withLock({ $0.first }) else {
                Issue.record("no page")
                return
            }
            #expect(entries.map(\.key) == [key] && unavailable == [partition] && core.context.now < deadline)
        }
    }

    /// Every later message would be compared with it.
    @Test func aWriteTraceIsDiscardedAfterTheResponse() throws {
        try withCore { core, _, events in
            let partition = PartitionID(0)
            core.replicas.step(partition, .membership(Membership(initial: [NodeID(1)])))
            func turn(while goesOn: () -> Bool) {
                while goesOn(), core.context.storage.failure == nil { core.turn(events.take().map { .storage($0) }) }
            }
            turn { core.replicas[partition]?.machine.isLeading != true }
            let path = Mutex<WritePath?>(nil)
            let operation = Operation.put(key(0, of: partition), value: [1], expiresAt: 0, .none)
            core.replicas.traces.begin(operation, in: partition, deadline: core.context.now + 60_000, core: core) {
                _, found in path.withLock { $0 = found }
            }
            #expect(!core.replicas.traces.isEmpty)
            turn { path.withLock { $0 == nil } }
            core.replicas.step(partition, .tick)
            #expect(core.replicas.traces.isEmpty)
        }
    }

    /// Under its old ID, a node that has wiped its data would have forgotten its promises.
    @Test func aNewIdentityIsJournaledBeforeThePartitionsAreWiped() throws {
        try withCore { core, directory, events in
            for index in 0..<Self.partitions {
                let partition = PartitionID(UInt16(index))
                core.replicas.step(partition, .membership(Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])))
                let key = key(0, of: partition)
                core.context.storage.put(partition, key, record(key, [1]), replacing: nil)
            }
            let given = NodeIdentity(cluster: 7, node: NodeID(9), name: "worker1", incarnation: 5, boot: 1)
            core.turn([.perform { $0?.adopt(given) }])
            while core.context.storage.durablePosition < core.context.storage.appendedPosition,
                core.context.storage.failure == nil
            {
                core.turn(events.take().map { .storage($0) })
            }
            var identities: [UInt64] = []
            var lastPut: UInt64 = 0
            // Each partition was also wiped when this node joined it, before anything was put there.
            var wipes: [UInt64] = []
            _ = try JournalRecovery(
                files: directory.journal, directoryID: directory.identity, segmentBytes: Self.segmentBytes,
                flushedPosition: 0
            ) { position, entry throws(StorageError) in
                switch entry {
                case .nodeMetadata(ClusterState.identityMetadataKey, _): identities.append(position)
                case .put: lastPut = position
                case .wipe: wipes.append(position)
                default: break
                }
            }
            let identity = try #require(identities.last)
            let later = wipes.filter { $0 > lastPut }
            #expect(later.count == Self.partitions)
            #expect(later.allSatisfy { $0 > identity }, "identity at \(identity), wipes at \(later)")
        }
    }

    @Test func aMessageAboutAKeyOfAnotherPartitionIsDropped() throws {
        try withCore { core, _, _ in
            let partition = PartitionID(2)
            core.replicas.step(partition, .membership(Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])))
            let header = Header(epoch: 1, ballot: Ballot(counter: 4, node: NodeID(2)), purgeEpoch: 0)
            func accept(_ key: Key) -> CoreCommand {
                .peer(.received(from: NodeID(2), [.machine(partition, header, .accept(key, record(key, [1])))]))
            }
            let foreign = key(0, of: PartitionID(1))
            core.turn([accept(foreign)])
            #expect(core.inbox.misplacedCount == 1)
            let dropped = try core.context.storage.read(partition, foreign)
            #expect(dropped == nil)
            let own = key(0, of: partition)
            core.turn([accept(own)])
            #expect(core.inbox.misplacedCount == 1)
            let stored = try core.context.storage.read(partition, own)
            #expect(stored == record(own, [1]))
        }
    }

    private func page(_ request: ListRequest, _ core: NodeCore) -> PageMerge {
        let page = PageMerge(
            request.partitions(of: Self.partitions), request, storage: core.context.storage, wallTime: 0, mayBlock: true
        )
        core.reads.checks.rememberTombstones(of: page)
        return page
    }

    private func store(_ name: String, _ value: [UInt8]?, _ core: NodeCore) throws -> Key {
        let key = try Key(name)
        let partition = key.partition(of: Self.partitions)
        let old = try core.context.storage.version(partition, key)
        core.context.storage.put(partition, key, record(key, value), replacing: old)
        return key
    }

    @Test func `a repeated listing passes over known tombstones, but not over a value among them`() throws {
        try withCore { core, _, _ in
            for number in 10_000..<20_000 { _ = try store("q/\(number)", nil, core) }
            let last = try store("q/z", [1], core)
            let head = ListRequest(prefix: Array("q/".utf8), after: nil, limit: 1, values: false, localOnly: true)
            var rest = head
            while case let next = page(rest, core), next.entries.isEmpty, let end = next.resumeAfter {
                rest.after = end
            }
            #expect(rest.after != nil, "the first listing needs several pages")
            #expect(page(head, core).entries.map(\.key) == [last])
            for number in [19_000, 15_000, 10_500] {
                let revived = try store("q/\(number)", [1], core)
                #expect(page(head, core).entries.map(\.key) == [revived])
            }
        }
    }

    @Test func `one page has the directories of many more keys than it may examine`() throws {
        try withCore { core, _, _ in
            for number in 0..<10_000 { _ = try store("d\(number / 1_000)/\(number)", [1], core) }
            var request = ListRequest(prefix: [], after: nil, limit: 100, values: true, localOnly: true)
            request.trimming.delimiter = Array("/".utf8)
            let found = page(request, core)
            #expect(found.entries.map(\.key.description) == (0..<10).map { "d\($0)/\($0 * 1_000)" })
            #expect(found.resumeAfter == nil)
        }
    }

    @Test(arguments: 0..<8 as Range<UInt64>) func `pages agree with a plain list of the keys`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let names = (0..<400).map { "\(["a", "b/", "é"][$0 % 3])\($0 / 40)\($0 % 7 == 0 ? "-" : "/")\($0)" }.sorted()
        try withCore { core, _, _ in
            var live: Set<Key> = []
            for round in 0..<60 {
                let start = Int.random(in: names.indices, using: &random)
                for name in round == 0 ? names[...] : names[start...].prefix(.random(in: 1...150, using: &random)) {
                    let isLive = Int.random(in: 0..<40, using: &random) == 0
                    let key = try store(name, isLive ? [1] : nil, core)
                    if isLive { live.insert(key) } else { live.remove(key) }
                }
                var request = ListRequest(
                    prefix: Array(["", "a", "b/", "b/3"].randomElement(using: &random)!.utf8), after: nil,
                    limit: [1, 2, 100].randomElement(using: &random)!, values: false, localOnly: true)
                if Bool.random(using: &random) { request.trimming.delimiter = Array("/".utf8) }
                if Bool.random(using: &random) { request.trimming.end = try Key(names.randomElement(using: &random)!) }
                var groups: Set<[UInt8]> = []
                let expected = live.sorted().filter { key in
                    let group = key.group(delimiter: request.trimming.delimiter, prefixLength: request.prefix.count)
                    return key.hasPrefix(request.prefix) && key < request.trimming.end ?? .last
                        && group.map { groups.insert($0).inserted } ?? true
                }
                var found: [Key] = []
                repeat {
                    let next = page(request, core)
                    (found, request.after) = (found + next.entries.map(\.key), next.resumeAfter)
                } while request.after != nil
                #expect(found == expected, "round \(round)")
            }
        }
    }

    @Test func aPageEndsAfterManyTombstonesAndReportsWhereToResume() throws {
        try withCore { core, _, _ in
            let partition = PartitionID(0)
            core.replicas.step(partition, .membership(Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])))
            let deleted = PageLimits.maximumExaminedEntries + 100
            for number in 0..<deleted {
                let key = key(10_000 + number, of: partition)
                core.context.storage.put(partition, key, record(key, nil), replacing: nil)
            }
            let live = key(99_999, of: partition)
            core.context.storage.put(partition, live, record(live, [1]), replacing: nil)
            let request = ListRequest(prefix: [], after: nil, limit: 10, values: true, localOnly: true)
            let first = PageMerge([partition], request, storage: core.context.storage, wallTime: 0, mayBlock: true)
            #expect(first.entries.isEmpty)
            #expect(first.resumeAfter == key(10_000 + PageLimits.maximumExaminedEntries - 1, of: partition))
            var rest = request
            rest.after = first.resumeAfter
            let second = PageMerge([partition], rest, storage: core.context.storage, wallTime: 0, mayBlock: true)
            #expect(second.entries.map(\.key) == [live])
            #expect(second.resumeAfter == nil)
        }
    }
}
