import Testing

@testable import KVRedisExecutor

@Suite struct BlockedGroupReadTests {
    private let partition = FakePartition()
    private let first: FakeListener
    private let second: FakeListener

    init() {
        first = partition.addListener()
        second = partition.addListener()
        first.run("XGROUP CREATE x g $ MKSTREAM", "XGROUP CREATE x h $")
    }

    private func block(on listeners: FakeListener..., group: String = "g") -> [FakeListener.Result] {
        listeners.map { listener in
            defer { partition.run() }
            return listener.start("XREADGROUP GROUP \(group) worker BLOCK 0 STREAMS x >")
        }
    }

    private func jobs(_ results: [FakeListener.Result]) -> [String?] {
        results.map { $0.text.map { "\($0.suffix(1))" } }
    }

    private func add(_ job: String) {
        second.run("XADD x * job \(job)")
        partition.run()
    }

    @Test(arguments: [false, true]) func eachGroupServesItsReadersInOrderOfArrival(afterFailover: Bool) {
        let readers = block(on: second, first, second, first) + block(on: first, group: "h")
        if afterFailover { partition.failOver() }
        partition.run()
        for job in ["a", "b", "c"] { add(job) }
        #expect(jobs(readers) == ["a", "b", "c", nil, "a"])
    }

    @Test func aWriteWakesOnlyTheReadersThatItServes() {
        let readers = block(on: second, first, first)
        let attempts = first.batches.count
        add("a")
        second.run("XGROUP CREATECONSUMER x g other")
        partition.run()
        #expect(jobs(readers) == ["a", nil, nil] && first.batches.count == attempts)
    }

    @Test func aPlainReaderThatFindsNothingTriesOnlyOnce() {
        let reader = first.start("XREAD BLOCK 0 STREAMS x $")
        partition.run()
        let attempts = first.batches.count
        second.run("XGROUP DESTROY x h")
        partition.run(for: 500)
        #expect(reader.text == nil && first.batches.count == attempts + 1)
    }

    @Test func aNewReaderDoesNotOvertakeAWokenReader() {
        let readers = block(on: first)
        first.fate = .delayed
        second.run("XADD x * job a")
        let newcomers = block(on: second)
        first.fate = .delivered
        partition.run()
        #expect(jobs(readers + newcomers) == ["a", nil])
    }

    @Test func aDeliveryHappensOnceAcrossAFailover() {
        let readers = block(on: first)
        first.nextFates = [.leaderLostAfterCommit]
        first.fate = .delayed
        second.run("XADD x 1 job a")
        partition.run(for: 50)
        partition.failOver()
        second.run("XADD x 2 job b")
        first.fate = .delivered
        partition.run(for: 500)
        #expect(jobs(readers) == ["a"])
        #expect(second.run("XPENDING x g")?.hasPrefix("*4 :1 $3 1-0 $3 1-0") == true)
    }

    @Test(arguments: [
        ("DEL x", "NOGROUP"), ("XGROUP DESTROY x g", "NOGROUP"), ("RENAME x y", "NOGROUP"), ("MOVE x 1", "NOGROUP"),
        ("FLUSHALL", "NOGROUP"), ("PEXPIRE x 50", "NOGROUP"), ("PEXPIRE x 0", "NOGROUP"), ("SET x 1", "WRONGTYPE"),
    ])
    func readersGetAnErrorWhenTheGroupIsGone(command: String, code: String) {
        let readers = block(on: first, second)
        second.run(command)
        partition.run(for: 300)
        #expect(readers.map { $0.text?.hasPrefix("-" + code) } == [true, true])
    }

    @Test func aFullDiskDeliversNothingThatItCannotRecord() {
        first.run("XGROUP CREATECONSUMER x h worker", "XGROUP CREATECONSUMER x g worker")
        add("a")
        first.run("XGROUP SETID x h $")
        partition.run(for: 1_100)
        partition.isFull = true
        #expect(first.run("XREADGROUP GROUP g worker STREAMS x >")?.hasPrefix("-OOM") == true)
        #expect(first.run("XREADGROUP GROUP h worker STREAMS x >") == "*-1")
    }
}
