import KVPeers
import KVProtocols
import KVReplication
import Synchronization

@testable import KVNode
@testable import KVSimulatedStorage
@testable import KVSimulator
@testable import KVStorage

/// One backend drops or reverts a record directly before a listing, while clients write to the listed range.
enum CorruptListingChecks {
    static var all: [Check] { [Check("listings-despite-corruption", listingsAreRight)] }

    private static func listingsAreRight() throws {
        var (counts, failures): ([String: Int], [String]) = ([:], [])
        for seed: UInt64 in 0..<100 {
            do {
                let time = try SimulatedCluster.run(seed: seed, profile: .corruption) {
                    try CorruptListing($0, seed: Int(seed)).run()
                }
                try expect(time.violations.isEmpty, "\(time.violations)")
                counts.merge(time.counts, uniquingKeysWith: +)
            } catch {
                failures.append("seed \(seed): \(error)")
            }
        }
        try expect(failures.isEmpty, failures.joined(separator: "\n"))
        let missing = CorruptListing.Event.allCases.filter { counts[$0.rawValue] == nil }
        try expect(missing.isEmpty, "no seed has \(missing)")
    }
}

private final class CorruptListing {
    enum Event: String, CaseIterable {
        case dropped, reverted, resurrected, revertedToTombstone, corruptFollower
        /// The leader believes that a follower is in sync, but it lacks the record that the leader has dropped.
        case followerLacksRecord
    }

    private enum Condition: CaseIterable { case healthy, laggingFollower, pausedFollower, restartedLeader }

    private static let prefix = "d/"

    private let probe: ListingProbe
    private let time: Timeline
    private let kind: ListingProbe.Kind
    private let condition: Condition
    /// Each group has one key, so that a listing of groups depends on every record.
    private let keys: [Key] = (10..<40).map { Key(unchecked: Array("\(prefix)\($0)/k".utf8)) }
    private var values: [Key: [UInt8]] = [:]
    private var isWriting = true

    init(_ cluster: SimulatedCluster, seed: Int) {
        probe = ListingProbe(cluster)
        time = cluster.time
        kind = ListingProbe.Kind.allCases[seed % ListingProbe.Kind.allCases.count]
        condition = Condition.allCases[seed % Condition.allCases.count]
    }

    func run() throws {
        let key: Key = time.random.pick(keys)
        try write(keys, value: [1])
        probe.flush()
        guard let leader = probe.leader(of: key) else { throw CheckFailure(description: "there is no leader") }
        let follower: NodeHost = time.random.pick(probe.replicas(of: key).filter { $0 !== leader })
        let victim: NodeHost = condition == .healthy && time.random.chance(0.4) ? follower : leader
        let wrong: Record? = try prepare(key, on: victim, lagging: condition == .laggingFollower ? follower : nil)
        if condition == .restartedLeader {
            leader.crash(downFor: 0)
            time.run(for: 20_000_000) { leader.process != nil && probe.leader(of: key) === leader }
        }
        if condition == .pausedFollower {
            probe.cluster.network.cut(from: follower.name, to: leader.name, for: 600_000)
        }
        // A count cannot tell the stable keys from the others, and concurrent writes would make the digests differ.
        if kind != .count, condition != .laggingFollower { startWriting(at: leader) }
        let original: Record? = corrupt(key, to: wrong, on: victim, leader: leader, follower: follower)
        let requester: NodeHost = condition == .pausedFollower ? leader : follower
        if values[key] != nil { requireNoRunOfTombstones(over: key, on: victim) }
        try checkListing(beside: key, at: requester)
        // Whatever the first listing has cached must be right too, also if the backend recovers.
        if time.random.chance(0.3), victim.process?.core.integrityChecker.quarantineCount == 0 {
            _ = victim.drive.replace(key, with: original)
        }
        try checkListing(beside: key, at: requester)
        isWriting = false
        probe.cluster.network.impairments = [:]
    }

    private func write(_ keys: [Key], value: [UInt8]?) throws {
        let operations: [Operation] = keys.map { key in
            value.map { .put(key, value: $0, expiresAt: 0, .none) } ?? .delete(key, .none)
        }
        try probe.write(operations, at: time.random.pick(probe.cluster.hosts))
        for key in keys { values[key] = value }
    }

    /// Changes the key, and returns the record that the victim will go back to.
    private func prepare(_ key: Key, on victim: NodeHost, lagging: NodeHost?) throws -> Record? {
        // With a lagging follower, the key is new, and all tombstones are gone, so that both scans are equal.
        let startsDeleted: Bool = lagging != nil || time.random.chance(0.4)
        if startsDeleted {
            try write(lagging == nil ? keys.filter { $0 == key || time.random.chance(0.8) } : [key], value: nil)
            probe.flush()
            if lagging != nil { probe.cluster.settle() }
        }
        let old: Record? = victim.drive.backend.state.withLock { $0.content.records[probe.partition(of: key)]?[key] }
        if let lagging {
            probe.cluster.network.impairments[[victim.name, lagging.name]] = Network.Impairment(loses: {
                switch $0 {
                case .machine(_, _, .accept), .machine(_, _, .copy), .machine(_, _, .copyAll): true
                default: false
                }
            })
        }
        try write([key], value: startsDeleted || time.random.chance(0.6) ? [2] : nil)
        probe.flush()
        // Half of the deleted keys return after their tombstone was purged.
        if values[key] == nil, time.random.chance(0.5) { probe.cluster.settle() }
        return values[key] != nil && time.random.chance(0.4) ? nil : old
    }

    private func corrupt(_ key: Key, to wrong: Record?, on victim: NodeHost, leader: NodeHost, follower: NodeHost)
        -> Record?
    {
        let partition: PartitionID = probe.partition(of: key)
        let event: Event =
            wrong == nil
            ? .dropped
            : wrong?.isTombstone == true ? .revertedToTombstone : values[key] == nil ? .resurrected : .reverted
        time.count((victim === leader ? event : .corruptFollower).rawValue)
        if condition == .laggingFollower, let id = follower.process?.core.cluster.me,
            leader.process?.core.replicas[partition]?.isFollowerInSync(id) == true
        {
            time.count(Event.followerLacksRecord.rawValue)
        }
        return victim.drive.replace(key, with: wrong)
    }

    /// A repair would remove such a run, so later listings alone do not show that it was remembered.
    private func requireNoRunOfTombstones(over key: Key, on host: NodeHost) {
        let runs = host.process?.storage.view.tombstoneRuns.runs[Int(probe.partition(of: key).rawValue)] ?? []
        if runs.contains(where: { $0.after < key && key <= $0.through }) {
            return time.fail(.invariants, "listings on \(host.name) skip the live key \(key)")
        }
        if isWriting { time.after(1_000) { [self] in requireNoRunOfTombstones(over: key, on: host) } }
    }

    /// Keeps writing and deleting keys between the stable ones.
    private func startWriting(at host: NodeHost) {
        guard isWriting, let process = host.process else { return }
        let key = Key(unchecked: Array("\(Self.prefix)\(10 + time.random.below(30))w".utf8))
        let operation: Operation =
            time.random.chance(0.7) ? .put(key, value: [3], expiresAt: 0, .none) : .delete(key, .none)
        process.put(
            .operation(probe.partition(of: key), operation, deadline: process.deadline(after: 1_000_000)) { _ in })
        time.after(time.random.around(8_000)) { [self] in startWriting(at: host) }
    }

    private func checkListing(beside key: Key, at host: NodeHost) throws {
        let reply = try probe.list(kind, prefix: Self.prefix, limit: time.random.pick([4, 100]), beside: key, at: host)
        let isOnePartition: Bool = kind == .count || kind == .application
        let expected: [Key] = keys.filter {
            values[$0] != nil && (!isOnePartition || probe.partition(of: $0) == probe.partition(of: key))
        }
        let found: [ListReply.Entry] = reply.entries.filter { keys.contains($0.key) }
        let isRight: Bool =
            kind == .count
            ? reply.keyCount == expected.count
            : found.map(\.key) == expected
                && (kind != .values || found.allSatisfy { $0.record.value == values[$0.key] })
        try expect(isRight, "\(kind), \(condition): \(key) is wrong in \(reply.keyCount), \(found.map(\.key))")
    }
}
