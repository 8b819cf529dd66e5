import KVOperations
import KVProtocols
import KVRedisCommands
import Testing

@Suite struct BlindWriteTests {
    private let partition = FakePartition()

    /// Whether the command's transaction compares the key `a`.
    private func compares(_ command: String, after setUp: String) -> Bool {
        let listener = partition.addListener()
        _ = listener.run(setUp)
        partition.run()
        partition.comparedKeys = []
        _ = listener.run(command)
        return partition.comparedKeys.contains(FakePartition.key("a"))
    }

    @Test(arguments: ["SET a 1", "SET a 1 EX 100", "MSET a 1 b 2"], ["SET a 0", "SET b 0"])
    func overwritingAStringOrAnAbsentKeyNeedsNoComparison(command: String, setUp: String) {
        #expect(!compares(command, after: setUp))
        #expect(partition.records[FakePartition.key("a")]?.value == [49])
    }

    @Test(arguments: [
        "SET a 1 NX", "SET a 1 XX", "SET a 1 GET", "SET a 1 KEEPTTL", "INCR a", "APPEND a 1", "MSETNX a 1",
    ])
    func aCommandThatDependsOnTheOldValueComparesTheKey(command: String) {
        #expect(compares(command, after: "SET a 0"))
    }

    @Test func overwritingACollectionComparesTheKey() { #expect(compares("SET a 1", after: "RPUSH a 0")) }

    @Test func anIncompleteReplicaComparesEvenOverwrittenKeys() {
        partition.isIncomplete = true
        #expect(compares("SET a 1", after: "SET a 0"))
    }

    @Test func overwritingLongValuesNeedsMemoryOnlyForTheNewOnes() {
        partition.limits.memoryBytes = 100_000
        partition.failOver()
        let (listener, names) = (partition.addListener(), (0..<4).map { "key\($0)" })
        for name in names { partition.store(Bytes(repeating: 49, count: 20_000), at: FakePartition.key(name)) }
        partition.run()
        let command = "MSET" + names.map { " \($0) " + String(repeating: "2", count: 20_000) }.joined()
        let failing = command + " " + String(repeating: "k", count: 70_000) + " 1"
        #expect(listener.run(failing, "GETRANGE key0 0 0")?.hasSuffix("nothing was changed $1 1") == true)
        #expect(listener.run(command, "GETRANGE key3 0 0") == "+OK $1 2")
    }
}
