import KVProtocols

@testable import KVSimulator

enum ClusterFault: String, CaseIterable {
    case crash, crashLoop, powerCut, blackout, gracefulRestart
    case oneWayPartition, isolation, linkReset
    case controllerCrash, controllerDiskFull, controllerUnreachable
    case nodeLoss, wipe, drain
    case slowReads, hungReads, slowWrites, hungWrites, fullDisk, failedSync
    case garbledRecord, droppedRecord, revertedRecord
    case activeCrash, interruptedCommit, stalledCommit, retirement, recovery, controllerLoss
    case zoneOutage, policyChange, foreignFile, plannedRestart

    /// The faults that need no embedded controller.
    static let general = Array(allCases.prefix { $0 != .activeCrash })
}

/// Selects the faults of a run. `swarm` and `embedded` draw a subset for each seed.
enum ClusterProfile: String, CaseIterable {
    case swarm, crashes, restarts, network, controller, membership, disks, prefetch, corruption
    case embedded, takeovers, founding, retirement, recovery, controllerLoss
    /// Ends with a `RollbackFault`.
    case rollback
    /// Redis clients, under a subset of the faults of `swarm`, or under faults that hit their database's leader.
    case redis, redisFailovers
    /// Three machines with two nodes each, and `isolate_zones`.
    case zones
    /// End with a `CopyFault`, under a separate or an embedded controller.
    case copies, embeddedCopies
    /// Ends with an `EmptyFoundersFault`.
    case emptyFounders
    /// `swarm` and `redis` on a `LaxBackend`, whose tiny value limit makes the node split most Redis records.
    case lax, laxRedis
    /// Each seed has one of the legal policies, changes it during the faults, and ends with an `OutageFault`.
    case policies
    /// Mostly subscribers to keyspace events and their writers, under the faults of `redisFailovers` and slow disks.
    case redisEvents
    /// The same clients, with a rolling restart as the only fault.
    case redisHandOvers
    /// Disks have a size, and a `DiskFiller` writes large values.
    case fullDisks
    /// Also Redis clients, which must be able to drain their collections before anything is deleted.
    case fullRedis
    /// End with a `PartialFault`, under a separate or an embedded controller.
    case partial, embeddedPartial
    /// Clients also renew keys and keep their expiry, and `HubWatchers` must receive their writes.
    case watches
    /// Mostly deletes and listings, on nodes whose timeouts differ. Known runs of tombstones must hold no value.
    case listings
    /// Start at an older cluster level, with a `StopAllMigration` during the faults.
    case upgrades, embeddedUpgrades
    /// `MomentClients`, under a subset of the faults that end leaderships, move replicas or corrupt records.
    case moments

    var hasControlPorts: Bool {
        Self.allCases.drop { $0 != .embedded }.prefix { $0 != .rollback }.contains(self)
            || [.embeddedCopies, .emptyFounders, .embeddedPartial, .embeddedUpgrades].contains(self)
    }
    var hasRedis: Bool {
        [.redis, .redisFailovers, .laxRedis, .redisEvents, .redisHandOvers, .fullRedis].contains(self)
    }
    var hasSizedDisks: Bool { self == .fullDisks || self == .fullRedis }
    var hasPartialFault: Bool { self == .partial || self == .embeddedPartial }
    var hasLaxBackends: Bool { self == .lax || self == .laxRedis }

    var faults: [ClusterFault] {
        switch self {
        case .swarm, .redis, .lax, .laxRedis: ClusterFault.general
        case .embedded:
            ClusterFault.general.filter {
                ![.controllerCrash, .controllerDiskFull, .controllerUnreachable].contains($0)
            }
                + [.activeCrash, .interruptedCommit]
        case .takeovers: [.activeCrash, .interruptedCommit, .stalledCommit, .drain, .wipe, .nodeLoss]
        case .founding: [.crash, .powerCut, .isolation, .slowWrites, .crashLoop]
        case .retirement:
            [.retirement, .retirement, .controllerCrash, .controllerDiskFull, .powerCut, .isolation, .drain]
        case .recovery: [.recovery, .recovery, .activeCrash, .powerCut, .isolation, .drain]
        case .controllerLoss: [.controllerLoss, .crash, .linkReset]
        case .crashes: [.crash, .powerCut, .blackout, .gracefulRestart, .slowWrites]
        case .rollback, .copies, .embeddedCopies, .emptyFounders, .partial, .embeddedPartial:
            [.crash, .powerCut, .linkReset]
        case .policies:
            [
                .policyChange, .policyChange, .crash, .powerCut, .gracefulRestart, .isolation, .oneWayPartition,
                .controllerCrash,
            ]
        case .watches: [.linkReset, .gracefulRestart, .drain, .isolation, .oneWayPartition, .crash, .slowWrites]
        case .listings: [.crash, .crash, .isolation, .powerCut, .drain, .wipe, .slowReads]
        case .upgrades:
            [.crash, .powerCut, .blackout, .isolation, .oneWayPartition, .controllerCrash, .drain, .wipe, .fullDisk]
        case .embeddedUpgrades: [.activeCrash, .interruptedCommit, .powerCut, .isolation, .drain, .wipe]
        case .moments:
            [
                .crash, .powerCut, .gracefulRestart, .isolation, .oneWayPartition, .linkReset, .drain, .wipe,
                .slowReads, .slowWrites, .droppedRecord, .revertedRecord,
            ]
        case .zones: [.zoneOutage, .zoneOutage, .crash, .drain, .wipe]
        case .redisFailovers: [.crash, .powerCut, .gracefulRestart, .isolation, .oneWayPartition, .linkReset]
        case .redisEvents: Self.redisFailovers.faults + [.slowReads, .slowWrites, .hungWrites]
        case .redisHandOvers: [.plannedRestart]
        case .fullDisks, .fullRedis: [.foreignFile, .crash, .powerCut, .gracefulRestart, .linkReset, .slowWrites]
        case .restarts: [.crashLoop]
        case .network: [.oneWayPartition, .isolation, .linkReset]
        case .controller: [.controllerCrash, .controllerDiskFull, .controllerUnreachable, .drain, .crash, .wipe]
        case .membership: [.nodeLoss, .wipe, .drain, .crash, .isolation]
        case .disks: [.slowReads, .hungReads, .slowWrites, .hungWrites, .fullDisk, .failedSync, .powerCut]
        case .prefetch: [.drain, .crash, .linkReset, .hungReads]
        case .corruption: [.garbledRecord, .droppedRecord, .revertedRecord, .crash, .slowReads]
        }
    }
}

/// The shape of the cluster and its workload, drawn from the seed. Times are in microseconds.
struct Scenario {
    static let faultPhase: UInt64 = 6_000_000
    static let heartbeatMilliseconds: UInt64 = 400

    /// Every legal policy of up to five replicas.
    static let policies = (1...5).flatMap { n in
        (1...n).flatMap { w in (1...n).compactMap { try? ReplicationPolicy(replicas: n, write: w, read: $0) } }
    }

    let names: [String]
    let policy: ReplicationPolicy
    let profile: ClusterProfile
    /// The release that the processes start with, unless it is this one.
    let oldRelease: OldRelease?
    let partitions: Int
    let keys: [Key]
    let faults: [ClusterFault]
    let faultInterval: UInt64
    let networkLatency: UInt64
    let syncLatency: UInt64
    /// Applies to the whole run, including the recovery after the faults.
    let readLatency: UInt64
    let hasAtomicBatches: Bool
    let pageLimit: Int
    let flushOperations: Int
    let verifiesReads: Bool
    let redis: RedisScenario?
    let space: SpaceScenario?

    init(_ profile: ClusterProfile, seed: UInt64, random: inout KVSimulator.Random) {
        self.profile = profile
        // Level 5 is the only one without quorum sizes, and level 8 the first with an embedded controller.
        let oldLevels: [ClusterProfile: [Int]] = [.upgrades: [5, 5, 5, 7, 10], .embeddedUpgrades: [8, 10]]
        oldRelease = oldLevels[profile].map { OldRelease(level: random.pick($0)) }
        policy =
            if profile == .policies {
                Self.policies[Int(seed % UInt64(Self.policies.count))]
            } else if profile.hasPartialFault, random.chance(0.6) {
                random.pick(Self.policies.filter { $0.replicas <= 3 })
            } else {
                .standard
            }
        let sizes: [ClusterProfile: [Int]] = [
            .controllerLoss: [4, 5], .zones: [6], .emptyFounders: [5],
            .policies: [max(3, policy.replicas), max(4, policy.replicas + 1)],
        ]
        names = (1...random.pick(sizes[profile] ?? [3, 3, 4, 4, 5])).map { "n\($0)" }
        partitions = random.pick(profile == .moments ? [4, 4, 8] : [1, 2, 2, 4])
        keys = (0..<random.pick(profile == .listings ? [16, 32] : [6, 10, 16])).map {
            Key(unchecked: Array((profile == .listings ? "k\($0 / 5)/\($0)" : "k\($0)").utf8))
        }.sorted()
        faults =
            [.swarm, .embedded, .redis, .lax, .laxRedis, .upgrades].contains(profile)
            ? Array(random.shuffled(profile.faults).prefix(profile == .upgrades ? 5 : 7))
            // With few kinds of fault, some runs have no reset, which would excuse missing changes.
            : profile == .watches || profile == .moments
                ? Array(random.shuffled(profile.faults).prefix(2)) : profile.faults
        faultInterval = random.pick([400_000, 900_000])
        networkLatency = random.pick([200, 1_000, 5_000])
        syncLatency = random.pick([500, 4_000, 20_000])
        // A transfer does not wait for a slow disk.
        readLatency =
            profile == .prefetch || profile != .redisHandOvers && random.chance(0.3) ? random.pick([3_000, 10_000]) : 5
        hasAtomicBatches = random.chance(0.6)
        pageLimit = random.pick([3, 100])
        flushOperations = random.pick([3, 512])
        // Verification can mask a stale read, so it is sometimes off where the fault model allows that.
        verifiesReads = faults.contains(.droppedRecord) || faults.contains(.revertedRecord) || random.chance(0.6)
        redis = profile.hasRedis ? RedisScenario(profile, random: &random) : nil
        space = profile.hasSizedDisks ? SpaceScenario(names: names, hasRedis: profile.hasRedis, random: &random) : nil
    }

    /// With two control ports the system partition has one replica, which can be lost without losing any key.
    var controlNames: [String] {
        profile.hasControlPorts ? Array(names.prefix(profile == .controllerLoss ? 2 : .max)) : []
    }
    var hasSeparateController: Bool { !profile.hasControlPorts || profile == .retirement }
    func zone(of name: String) -> String { profile == .zones ? "z\(names.firstIndex(of: name)! / 2)" : "" }
    /// Level 5 ignored the configured policy, which therefore takes effect with the migration. With the policy that
    /// the simulation uses for this, no partition could replace a wiped replica.
    var migratesToAnotherPolicy: Bool { oldRelease?.level == ClusterLevel.oldestStored && !faults.contains(.wipe) }
    var hasSlowDisks: Bool { readLatency >= 1_000 }
    var partitionIDs: [PartitionID] { (0..<partitions).map { PartitionID(UInt16($0)) } }
}
