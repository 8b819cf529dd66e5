import KVProtocols
import KVRedisCommands
import Testing

struct MemoryUsageTests {
    private let database = MemoryDatabase()

    private var storedBytes: Int { database.records.reduce(0) { $0 + $1.key.bytes.count + $1.value.value!.count } }

    @Test func usageOfASingleRecordIsExact() {
        #expect(database("MEMORY", "USAGE", "k") == .null)
        database("SET", "k", "value")
        #expect(database("MEMORY", "USAGE", "k") == .count(storedBytes))
        #expect(database("MEMORY", "USAGE", "k", "SAMPLES", -1) == CommandError.syntax.reply)
        #expect(database("MEMORY", "USAGE") == CommandError.arity("memory|usage").reply)
    }

    @Test(arguments: [20, 1_000], [0, 5])
    func usageOfAPagedCollectionIsEstimated(length: Int, samples: Int) {
        database.run(
            [Array("RPUSH".utf8), [0x6B]] + Array(repeating: Bytes(repeating: 1, count: length), count: 1_000))
        guard case .integer(let bytes) = database("MEMORY", "USAGE", "k", "SAMPLES", samples) else {
            Issue.record("the reply is not an integer")
            return
        }
        #expect(abs(Int(bytes) - storedBytes) < storedBytes / 20)
        #expect(samples == 0 || database.reads <= 3)
    }
}
