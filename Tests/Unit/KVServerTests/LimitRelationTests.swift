import KVBackends
import KVProtocols
import KVRedisLua
import KVReplication

import Testing

@testable import KVConfiguration
@testable import KVRedisCommands
@testable import KVRedisExecutor
@testable import KVRedisServer
@testable import KVServer
@testable import KVStorage

/// Limits in different modules that depend on each other. Raising one must not silently break a bound.
@Suite struct LimitRelationTests {
    private let inFlight = MachineSettings().maximumTransactionBytes

    private func nodes(limits: String = "{}", redis: String = "[]") throws -> [NodeConfiguration] {
        let text = """
            {"cluster": {"name": "test"}, "controller": {"listen": "127.0.0.1:7000", "backend": {"type": "lmdb", "path": "c"}},
             "nodes": [{"name": "a", "listen": "127.0.0.1:7001", "peer_listen": "127.0.0.1:7003",
                        "backend": {"type": "lmdb", "path": "a"}},
                       {"name": "b", "listen": "127.0.0.1:7002", "peer_listen": "127.0.0.1:7004",
                        "backend": {"type": "lmdb", "path": "b"},
                        "limits": \(limits), "redis": \(redis)}]}
            """
        return try ClusterConfiguration.load(text: text, source: "test.json", knownBackends: BackendRegistry.standard)
            .nodes
    }

    /// The part of the reserve that remains after the eighth for deletes.
    private func bytesForValues(_ nodes: [NodeConfiguration]) -> Int { Reserves(nodes).journalBytes / 8 * 7 }

    @Test(arguments: [1 << 10, 1 << 16, 1 << 20, 8 << 20, 64 << 20])
    func `the journal's reserve finishes any write that another node accepts`(valueBytes: Int) throws {
        let nodes = try nodes(limits: #"{"max_value_bytes": \#(valueBytes)}"#)
        // The journal stores a transaction twice.
        #expect(bytesForValues(nodes) >= 2 * max(inFlight + nodes[1].limits.maxBodyBytes, 3 * valueBytes))
        #expect(nodes[1].limits.journalSegmentBytes > valueBytes && nodes[1].limits.overlayBytes >= 2 * valueBytes)
    }

    @Test func `the journal's reserve finishes any Redis transaction`() throws {
        let withRedis = try nodes(redis: #"[{"listen": "127.0.0.1:6379"}]"#)
        #expect(
            bytesForValues(withRedis) >= 2
                * max(inFlight + CommandLimits.transactionBytes, 3 * ValueLimits.defaults.redis))
        #expect(try Reserves(nodes()).maximumJournalBytes == Reserves(withRedis).journalBytes)
        #expect(ValueLimits.defaults.redis <= CommandLimits.valueBytesCeiling)
        #expect(LargeCommitLimits().stepBytes + CommandLimits.valueBytesCeiling <= CommandLimits.transactionBytes)
        #expect(CommandLimits.valueBytesCeiling < CommandLimits().maximumStoredReplyBytes)
    }

    /// docs/reference/storage.md states these volumes.
    @Test(arguments: [(96, false), (256, true)])
    func `the smallest supported volume has space for all reserves`(mebibytes: Int, hasRedis: Bool) throws {
        let nodes = try nodes(redis: hasRedis ? #"[{"listen": "127.0.0.1:6379"}]"# : "[]")
        let (volume, limits) = (UInt64(mebibytes << 20), nodes[1].limits)
        let journal = Reserves(nodes).journalReserveSizes(volumeBytes: volume).lowerBound
        let ballast =
            Reserves.ballastFileCount(volumeBytes: volume, unitBytes: Reserves.defaultUnitBytes)
            * Reserves.defaultUnitBytes
        let disk = Int(
            DegradationReasons.freeBytesToResumeWrites(
                reserve: Reserves.diskReserveBytes(configured: limits.diskReserveBytes, volumeBytes: volume)))
        #expect(journal == Reserves(nodes).journalBytes)
        // The reserve is created only while there is space for two.
        #expect(ballast + disk + 2 * limits.journalSegmentBytes + 2 * journal <= Int(volume))
    }

    @Test func `only the default disk reserve shrinks with the volume`() {
        let standard = DiskReserve.defaultBytes
        let volumes: [UInt64] = [0, 256 << 20, 1 << 30, 1 << 40]
        #expect(
            volumes.map { Reserves.diskReserveBytes(configured: standard, volumeBytes: $0) >> 20 } == [
                128, 32, 128, 128,
            ])
        #expect(Reserves.diskReserveBytes(configured: 100 << 20, volumeBytes: 256 << 20) == 100 << 20)
    }

    @Test func `the smallest memory budget holds the largest Redis request`() {
        func bytes(listeners: Int, databases: Int) -> Int {
            MemoryPlan.Components(overlayBytes: 0, httpPorts: 0, redisListeners: listeners, redisDatabases: databases)
                .minimumBytes
        }
        let request =
            max(ListenerLimits.maximumRequestBytes, ListenerLimits.maximumQueuedBytes)
            + ListenerLimits.maximumWatchedBytes
        #expect(bytes(listeners: 0, databases: 1) >= CommandLimits().memoryBytes + LuaEngine.Limits().memoryBytes)
        #expect(bytes(listeners: 1, databases: 0) >= max(request, CommandLimits.maximumReplyBytes))
        #expect(MessagePart.maximumCount * MessagePart.maximumBytes >= request + ListenerLimits.readAheadBytes)
        #expect(LargeCommitLimits().requestBytes >= ListenerLimits.maximumRequestBytes)
        #expect(LargeCommitLimits().requestRecords >= ListenerLimits.maximumQueuedCommands)
    }
}
