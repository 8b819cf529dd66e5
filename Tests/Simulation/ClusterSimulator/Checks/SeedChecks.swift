import Foundation

@testable import KVSimulator

/// The fixed seeds, and those that have found a bug.
enum SeedChecks {
    static var all: [Check] {
        [
            Check("fixed-seeds", fixedSeedsPassAndExerciseEverything),
            Check("tombstones-drain", tombstonesDrainOnASlowBackendWithShortPages),
            // A deposed controller's first write of a record reached only its own replica. The new leader's repair
            // replaced it with a tombstone, which the system partition cannot store, and crashed.
            Check("uncommitted-first-write") { try run(137_476_751_900_013, .embedded) },
            // A key expired while its write set waited for disk space, so the store never had it and reported no
            // expiry.
            Check("expiry-during-stall") { try run(1_037, .redisEvents) },
            // A lagging node was elected, and restamped more values than its disk could flush.
            Check("sync-on-full-disk") { try run(705, .fullDisks) },
            // The blocked commands added up to a large request, after which all of them were woken again.
            Check("blocked-commands") { try run(960, .fullRedis) },
            // A listing left out a key as expired, while a conditional write from before the expiry was waiting.
            Check("listing-during-renewal") { try run(114, .crashes) },
            // Late heartbeats showed a working partition beyond a cut, where the test sent no request.
            Check("heartbeats-across-a-cut") { try run(208_922_335_000_105, .controllerLoss) },
            // With longer timeouts, prefetched tombstones expired before each attempt to purge them.
            Check("purge-with-scaled-timeouts") { try run(3, .listings) },
            // The longer lifetime of prefetched reads was lost when the cache became empty.
            Check("purge-after-an-empty-cache") { try run(100_622, .listings) },
            // A backup left out a key as expired, while a conditional write from before the expiry was waiting.
            Check("backup-during-renewal") { try run(100_201, .watches) },
            // A leader with free space blamed its own disk for the writes that full followers could not store.
            Check("full-followers") { for seed: UInt64 in [100_479, 100_864] { try run(seed, .partial) } },
            // A listing began on a node without a map, and then mixed the pages of several attempts.
            Check("listing-while-joining") { for seed: UInt64 in [24, 196] { try run(seed, .moments) } },
            Check("rolling-restart", aRollingRestartDisconnectsNoSubscriber),
            Check("determinism", aSeedRepeatsInAnotherProcess),
        ]
    }

    private static func fixedSeedsPassAndExerciseEverything() throws {
        var counts: [String: Int] = [:]
        for (index, profile) in ClusterProfile.allCases.enumerated() {
            let isLong =
                profile.hasControlPorts || profile.hasSizedDisks
                || [.rollback, .zones, .copies, .lax, .laxRedis].contains(profile)
            let count =
                profile == .policies
                ? Scenario.policies.count
                : profile.hasPartialFault
                    ? 2 * PartialFault.Kind.allCases.count : isLong ? 6 : profile.hasRedis ? 12 : 16
            for seed in 100 * index..<100 * index + count {
                counts.merge(try run(UInt64(seed), profile).counts, uniquingKeysWith: +)
            }
        }
        // Few seeds cancel work on the worker thread, and any change to the messages makes them different ones.
        for seed: UInt64 in 0..<500 where counts[Activity.redisCancellations.rawValue] == nil {
            counts.merge(try run(seed, .redisEvents).counts, uniquingKeysWith: +)
        }
        let names = Activity.allCases.map(\.rawValue) + ClusterFault.allCases.map(\.rawValue)
        let missing = names.filter { counts[$0, default: 0] == 0 }
        try expect(missing.isEmpty, "no seed exercises \(missing)")
    }

    private static func tombstonesDrainOnASlowBackendWithShortPages() throws {
        for seed: UInt64 in [25, 106] {
            try expect(run(seed, .prefetch).counts[Activity.purges.rawValue] != nil, "seed \(seed) purged nothing")
        }
    }

    private static func aRollingRestartDisconnectsNoSubscriber() throws {
        let counts = try (0..<12).map { try run($0, .redisHandOvers).counts }
        let disconnected = counts.compactMap { $0[EventWorkload.cutOff] }
        try expect(disconnected.isEmpty, "subscribers were disconnected: \(disconnected)")
        let kept = counts.compactMap { $0[Activity.redisKeptSubscribers.rawValue] }.reduce(0, +)
        try expect(kept > 24, "only \(kept) subscribers were kept")
    }

    /// The second process has a different hash seed, so its dictionaries have a different order.
    private static func aSeedRepeatsInAnotherProcess() throws {
        for profile: ClusterProfile in [.swarm, .prefetch, .membership, .takeovers, .redis] {
            let (child, pipe) = (Process(), Pipe())
            child.executableURL = URL(fileURLWithPath: "/proc/self/exe").resolvingSymlinksInPath()
            child.arguments = ["run", "7", "--profile", profile.rawValue]
            child.environment = ProcessInfo.processInfo.environment.filter { $0.key != "SWIFT_DETERMINISTIC_HASHING" }
            (child.standardOutput, child.standardError) = (pipe, pipe)
            try child.run()
            let output = String(decoding: pipe.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
            child.waitUntilExit()
            let hash = try run(7, profile).hash.value
            try expect(output.contains("hash \(hash)\n"), "the hash is \(hash) here, but another process has \(output)")
        }
    }

    @discardableResult
    private static func run(_ seed: UInt64, _ profile: ClusterProfile) throws -> Timeline {
        let result = SimulatedCluster.run(seed: seed, profile: profile)
        if let failure = result.failure(of: profile) { throw CheckFailure(description: failure) }
        return result
    }
}
