import KVOperations
import KVProtocols
import Testing

@testable import KVRedisCommands
@testable import KVRedisExecutor

@Suite struct ScriptRenewalTests {
    private final class Engine: ScriptEngine {
        func cachedScript(_ digest: Bytes) -> Script? { nil }
        func compile(_ script: Script, in context: CommandContext) {}
        func run(_ run: ScriptRun) -> Reply { .integer(7) }
    }

    private static let hour: UInt64 = 3_600_000
    private static let digest = SHA1.hexDigest(Array("text".utf8)).text

    private let partition = FakePartition()
    private let listener: FakeListener

    init() {
        partition.makeEngine = { Engine() }
        partition.failOver()
        listener = partition.addListener()
        listener.run("EVAL text 0")
    }

    private var record: Record? { partition.stored("!s/").first.flatMap { partition.records[$0] } }

    private func run(_ command: String, afterHours hours: UInt64) -> String? {
        partition.skip(hours * Self.hour)
        defer { partition.run() }
        return listener.run(command)
    }

    @Test(arguments: ["EVAL text 0", "EVALSHA \(digest) 0", "EVALSHA_RO \(digest) 0", "SCRIPT EXISTS \(digest)"])
    func everyUseKeepsAScriptForAnotherDay(command: String) {
        for _ in 0..<3 {
            #expect(run(command, afterHours: 2)?.first != "-")
            #expect(run("EVALSHA \(Self.digest) 0", afterHours: 24) == ":7")
        }
        #expect(run("EVALSHA \(Self.digest) 0", afterHours: 26)?.hasPrefix("-NOSCRIPT") == true)
    }

    @Test func aScriptIsRewrittenAtMostOnceAnHour() {
        let stored = record
        #expect(run("EVALSHA \(Self.digest) 0", afterHours: 0) == ":7")
        #expect(stored != nil && record == stored)
    }

    @Test func aFullDiskOnlyDelaysTheRenewal() {
        partition.isFull = true
        #expect(run("EVALSHA \(Self.digest) 0", afterHours: 20) == ":7")
        partition.isFull = false
        partition.run(for: 1_100)
        #expect(run("EVALSHA \(Self.digest) 0", afterHours: 20) == ":7")
    }

    @Test func aPendingRenewalLeavesALoadedScriptPermanent() {
        partition.isFull = true
        #expect(run("EVALSHA \(Self.digest) 0", afterHours: 2) == ":7")
        partition.isFull = false
        listener.run("SCRIPT LOAD text")
        partition.run(for: 1_100)
        #expect(record?.expiresAt == 0)
    }
}
