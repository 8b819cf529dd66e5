import KVProtocols

@testable import KVSimulator

enum ClusterFault: String, CaseIterable {
    case crash, crashLoop, powerCut, blackout, gracefulRestart
    case oneWayPartition, isolation, linkReset
    case controllerCrash, controllerDiskFull, controllerUnreachable
    case nodeLoss, wipe, drain
    case slowReads, hungReads, slowWrites, hungWrites, fullDisk, failedSync
    case garbledRecord, droppedRecord, revertedRecord
}

/// Selects the faults of a run. `swarm` draws a subset of all faults for each seed.
enum ClusterProfile: String, CaseIterable {
    case swarm, crashes, restarts, network, controller, membership, disks, prefetch, corruption
    /// Ends with a `RollbackFault`.
    case rollback

    var faults: [ClusterFault] {
        switch self {
        case .swarm: ClusterFault.allCases
        case .crashes: [.crash, .powerCut, .blackout, .gracefulRestart, .slowWrites]
        case .rollback: [.crash, .powerCut, .linkReset]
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

    let names: [String]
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

    init(_ profile: ClusterProfile, random: inout KVSimulator.Random) {
        names = (1...random.pick([3, 3, 4, 4, 5])).map { "n\($0)" }
        partitions = random.pick([1, 2, 2, 4])
        keys = (0..<random.pick([6, 10, 16])).map { Key(unchecked: Array("k\($0)".utf8)) }.sorted()
        faults = profile == .swarm ? Array(random.shuffled(profile.faults).prefix(7)) : profile.faults
        faultInterval = random.pick([400_000, 900_000])
        networkLatency = random.pick([200, 1_000, 5_000])
        syncLatency = random.pick([500, 4_000, 20_000])
        readLatency = profile == .prefetch || random.chance(0.3) ? random.pick([3_000, 10_000]) : 5
        hasAtomicBatches = random.chance(0.6)
        pageLimit = random.pick([3, 100])
        flushOperations = random.pick([3, 512])
        // Verification can mask a stale read, so it is sometimes off where the fault model allows that.
        verifiesReads = faults.contains(.droppedRecord) || faults.contains(.revertedRecord) || random.chance(0.6)
    }

    var hasSlowDisks: Bool { readLatency >= 1_000 }
    var partitionIDs: [PartitionID] { (0..<partitions).map { PartitionID(UInt16($0)) } }
}
