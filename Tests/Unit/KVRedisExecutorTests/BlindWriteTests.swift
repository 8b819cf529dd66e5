import KVOperations
import KVProtocols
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
    func replacingAStringOrNothingComparesNothing(command: String, setUp: String) {
        #expect(!compares(command, after: setUp))
        #expect(partition.records[FakePartition.key("a")]?.value == [49])
    }

    @Test(arguments: [
        "SET a 1 NX", "SET a 1 XX", "SET a 1 GET", "SET a 1 KEEPTTL", "INCR a", "APPEND a 1", "MSETNX a 1",
    ])
    func aResultThatDependsOnTheOldValueIsCompared(command: String) { #expect(compares(command, after: "SET a 0")) }

    @Test func replacingACollectionIsCompared() { #expect(compares("SET a 1", after: "RPUSH a 0")) }

    @Test func anIncompleteReplicaComparesEverything() {
        partition.isIncomplete = true
        #expect(compares("SET a 1", after: "SET a 0"))
    }
}
