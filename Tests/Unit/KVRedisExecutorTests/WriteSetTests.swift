import KVOperations
import KVProtocols
import Testing

@testable import KVRedisCommands
@testable import KVRedisExecutor

/// One transaction holds 10 records here, and a step 4, so a command with 12 keys needs a write set.
@Suite struct WriteSetTests {
    /// Marking, four with comparisons, staging, the commit, and three steps.
    private static let transactions = 1...10
    private static let firstStep = 8
    private static let keys = (10..<22).map { "k\($0)" }
    private static let layout = FakePartition.layout

    private let partition = FakePartition()
    private let listener: FakeListener
    private let other: FakeListener
    /// It fails if it runs a second time, or after a part of it was applied.
    private let command = "MSETNX " + keys.map { "\($0) 1" }.joined(separator: " ")
    private let existing = "EXISTS " + keys.joined(separator: " ")

    init() {
        partition.limits.maximumWrittenRecords = 10
        partition.largeCommits.stepRecords = 4
        partition.failOver()
        listener = partition.addListener()
        other = partition.addListener()
        listener.run("SET small 1")
    }

    private var leftovers: [Key] { partition.stored("!w/") + partition.stored("!r") }

    /// Runs `action` before the transaction with this number, counted from now.
    private func before(transaction number: Int, _ action: @escaping (Transaction) -> Outcome?) {
        var count = 0
        partition.intercept = { transaction in
            count += 1
            return count == number ? action(transaction) : nil
        }
    }

    /// Starts the command, and stops once this many transactions have been performed.
    private func start(_ command: String, runFor number: Int) -> FakeListener.Result {
        var isReached = false
        before(transaction: number) { _ in
            isReached = true
            return nil
        }
        let result = listener.start(command)
        partition.run(for: 1_000) { isReached }
        #expect(isReached)
        return result
    }

    private func fillDisk(at number: Int) {
        before(transaction: number) { [partition] _ in
            partition.isFull = true
            return nil
        }
    }

    /// The same commands are divided, but a transaction on a full disk can delete all their records.
    private func permitLongTransactions() {
        (partition.limits.maximumWrittenRecords, partition.largeCommits.maximumUndividedRecords) = (1_000, 10)
        partition.failOver()
        listener.run("SET small 1")
    }

    @Test func aLargeCommandIsAppliedInSmallTransactionsBeforeItsReply() {
        var sizes: [Int] = []
        partition.intercept = {
            sizes.append($0.keys.count)
            return nil
        }
        #expect(listener.run(command) == ":1")
        #expect(sizes.count == Self.transactions.count && sizes.max() == 6)
        #expect(partition.stored("0/k").count == 12 && leftovers == [])
    }

    @Test func aCommandBeyondTheLargeLimitChangesNothing() {
        partition.largeCommits.requestRecords = 11
        partition.failOver()
        partition.run()
        #expect(
            listener.run(command.replacing("NX", with: ""))?.hasPrefix("-ERR the command writes more than 11 ") == true)
        #expect(partition.stored("0/k") == [])
    }

    @Test(arguments: transactions) func otherClientsSeeAllOrNothing(step: Int) {
        let result = start(command, runFor: step)
        #expect(other.run(existing) == ":12" && result.text == ":1")
    }

    @Test(arguments: transactions) func aLargeCommandRunsOnceAcrossAFailover(step: Int) {
        let result = start(command, runFor: step)
        partition.failOver()
        #expect([":0", ":12"].contains(other.run(existing)))
        partition.run(for: 3_000)
        #expect(result.text == ":1" && other.run(existing) == ":12" && leftovers == [])
    }

    @Test(arguments: transactions, [0, 1, 2, 3, 100]) func aDelayedTransactionDoesNotOverwriteLaterWrites(
        step: Int, delay: Int
    ) {
        var (count, late): (Int, Transaction?) = (0, nil)
        partition.intercept = { [partition] transaction in
            count += 1
            if count > step + delay, let held = late.take() { partition.perform(.transaction(held)) }
            guard count == step else { return nil }
            late = transaction
            return .unknown(acked: 1, required: 2)
        }
        #expect(listener.run(command) == ":1")
        #expect(listener.run("INCR k10", "INCR k21") == ":2 :2")
        if let held = late.take() { partition.perform(.transaction(held)) }
        #expect(other.run("MGET k10 k15 k21") == "*3 $1 2 $1 1 $1 2")
        partition.run(for: 3_000)
        #expect(leftovers == [])
    }

    @Test(arguments: transactions) func aSnapshotOfAnyStepHasAllOrNothing(step: Int) {
        _ = start(command, runFor: step)
        let restored = FakePartition()
        for (key, record) in partition.records { restored.store(record.value!, at: key) }
        #expect(restored.addListener().run(existing) == (step < Self.firstStep - 1 ? ":0" : ":12"))
        restored.run(for: 3_000)
        #expect(restored.stored("!w/") + restored.stored("!r") == [])
    }

    @Test(arguments: transactions) func aRestoreAbortsTheWriteSet(step: Int) {
        _ = start(command, runFor: step)
        partition.store(RestoreMarker(restoreID: 1, runID: 1).encoded, at: Self.layout.rootKey)
        let stored = partition.stored("0/")
        partition.run(for: 3_000)
        #expect(partition.stored("0/") == stored)
        #expect(RestoreMarker(encoded: partition.records[Self.layout.rootKey]?.value ?? []) != nil)
    }

    @Test func anIncorrectReadIsDetectedBeforeTheCommit() {
        listener.run("SET k21 old")
        partition.hiddenKeys = [FakePartition.key("k21")]
        #expect(listener.run(command) == ":0" && listener.run(existing) == ":1")
    }

    @Test func aLargeReadWritesNothing() {
        partition.largeCommits.maximumUndividedRecords = 8
        partition.failOver()
        listener.run("SET k21 old")
        partition.hiddenKeys = [FakePartition.key("k21")]
        partition.intercept = {
            #expect(!$0.isWrite && $0.keys.count <= 5)
            return nil
        }
        #expect(listener.run(existing) == ":1")
    }

    @Test func keysThatExpireDuringTheCommandCauseNoConflict() {
        for (index, key) in Self.keys.enumerated() {
            partition.store(
                [49], at: FakePartition.key(key), expiresAt: partition.wallMilliseconds + 15 + 3 * UInt64(index))
        }
        #expect(listener.run("DEL " + Self.keys.joined(separator: " ")) == ":12")
    }

    @Test func theRootRecordWrittenByTheCommandReplacesTheMarker() {
        let request = Request(
            .transaction(["FLUSHDB", command].map { .call(Request.Call(words: $0)) }, watches: []))
        _ = listener.client.submit([request]) { _ in }
        partition.run(for: 3_000)
        #expect(other.run("DBSIZE") == ":12" && partition.stored("0/") == [])
    }

    @Test func aLongReplyIsStoredForAResentBatch() {
        let value = String(repeating: "v", count: 3_000)
        let small = partition.addListener(valueBytes: 4_096)
        for key in Self.keys { small.run("SET \(key) \(value)") }
        let steps: [Request.Step] = Self.keys.map { .call(Request.Call(words: "GETDEL \($0)")) }
        var completion: Completion?
        small.nextFates = [.responseLost]
        _ = small.client.submit([Request(.transaction(steps, watches: []))]) { completion = $0 }
        partition.run(for: 400)
        let reply = "*12\r\n" + String(repeating: "$3000\r\n\(value)\r\n", count: 12)
        #expect(completion == .responses([.reply(Array(reply.utf8))]))
    }

    // MARK: Corrupt parts

    @Test func aPartThatOnlyTheReplicaLacksIsRepaired() {
        _ = start(command, runFor: Self.firstStep - 1)
        partition.hiddenKeys = Set(partition.stored("!w/"))
        partition.failOver()
        #expect(other.run(existing) == ":12")
    }

    @Test func aDeletedPartIsReportedInsteadOfAPartialResult() {
        _ = start(command, runFor: Self.firstStep - 1)
        partition.records[partition.stored("!w/")[2]] = nil
        partition.failOver()
        #expect(other.run(existing) == "-ERR the record {test}!root is corrupt; restore it from a backup")
    }

    // MARK: Full disks

    @Test(arguments: 1..<firstStep) func aFullDiskBeforeTheCommitRejectsTheCommand(step: Int) {
        fillDisk(at: step)
        #expect(listener.run(command)?.hasPrefix("-") == true)
        partition.run(for: 3_000)
        #expect(other.run(existing) == ":0" && leftovers == [])
    }

    @Test(arguments: firstStep...transactions.upperBound, [false, true])
    func aFullDiskAfterTheCommitStillAllowsReadsAndDeletes(step: Int, failsOver: Bool) {
        fillDisk(at: step)
        #expect(listener.run(command) == ":1")
        if failsOver { partition.failOver() }
        #expect(other.run(existing) == ":12" && other.run("DBSIZE") == ":13" && other.run("GET k21") == "$1 1")
        #expect(other.run("DEL k21 small") == ":2")
        if failsOver { partition.failOver() }
        #expect(other.run("GET k21", "DBSIZE") == "$-1 :11")
        partition.isFull = false
        partition.run(for: 3_000)
        #expect(partition.stored("0/") == Self.keys.dropLast().map(FakePartition.key) && leftovers == [])
    }

    @Test(arguments: ["FLUSHDB", "FLUSHALL", "DEL small " + keys.joined(separator: " ")], [false, true])
    func deletingThePendingWritesFreesTheirSpace(delete: String, failsOver: Bool) {
        permitLongTransactions()
        fillDisk(at: Self.firstStep + 1)
        #expect(listener.run(command) == ":1" && partition.stored("!w/").count == 2)
        #expect(other.run(delete)?.hasPrefix("-") == false)
        if failsOver { partition.failOver() }
        partition.run(for: 5_000)
        #expect(partition.stored("0/") + partition.stored("!w/") + partition.stored("!r/") == [])
        #expect(partition.isFull && other.run("DBSIZE") == ":0")
    }

    @Test(arguments: ["FLUSHDB", "DEL list"]) func thePendingPagesOfACollectionAreFreedToo(delete: String) {
        partition.limits.pageBytes = 48
        permitLongTransactions()
        partition.intercept = { [partition] in
            if $0.then.contains(where: { $0.key?.hasPrefix(Array("{test}!p/".utf8)) == true }) {
                partition.isFull = true
            }
            return nil
        }
        #expect(listener.run("RPUSH list" + String(repeating: " element", count: 200)) == ":200")
        #expect(partition.stored("!w/").count > 3 && other.run(delete)?.hasPrefix("-") == false)
        partition.run(for: 5_000)
        #expect(partition.isFull && partition.stored("!p/") + partition.stored("!w/") + partition.stored("!r/") == [])
    }

    /// The reclaimer needs more than the interval at which the root is checked for a restore.
    @Test func aLongFlushOverPendingWritesDoesNotStartOver() {
        (partition.limits.maximumWrittenRecords, partition.largeCommits.stepRecords) = (1_000, 1_000)
        partition.failOver()
        partition.intercept = { [partition] in
            if $0.then.contains(where: { $0.key == FakePartition.key("k0") }) { partition.isFull = true }
            return nil
        }
        #expect(listener.run("MSET " + (0..<15_000).map { "k\($0) 1" }.joined(separator: " ")) == "+OK")
        #expect(partition.stored("!w/").count == 15 && other.run("FLUSHDB") == "+OK")
        let listings = partition.listings
        partition.run(for: 6_000)
        #expect(partition.isFull && partition.stored("!w/") == [])
        #expect(partition.listings - listings <= 64, "30 steps list the tasks and their keys, and none is repeated")
    }

    @Test func aRestoreDiscardsThePendingWrites() {
        fillDisk(at: Self.firstStep)
        #expect(listener.run(command) == ":1")
        let popped = other.start("BLPOP list 0")
        partition.run(for: 2_000)
        let source = FakePartition()
        source.addListener().run("RPUSH list restored", "SWAPDB 1 2")
        for (key, record) in source.records where !key.hasPrefix(Self.layout.deduplicationPrefix) {
            partition.store(record.value!, at: key)
        }
        partition.isFull = false
        partition.run(for: 3_000)
        #expect(popped.text == "*2 $4 list $8 restored" && other.run(existing) == ":0")
    }

    @Test func aStepWithoutValuesDoesNotWaitForEarlierOnes() {
        fillDisk(at: Self.firstStep)
        #expect(listener.run(command) == ":1" && other.run("DEL k11 k14 k15 k16 k17") == ":5")
        partition.run(for: 3_000)
        #expect(partition.stored("!w/").map { $0.description.suffix(4) } == ["/0/0", "/2/0"])
        let kept = ["k10", "k12", "k13", "k18", "k19", "k20", "k21", "small"]
        let restored = FakePartition()
        for (key, record) in partition.records { restored.store(record.value!, at: key) }
        #expect(restored.addListener().run(existing) == ":7" && restored.stored("0/") == kept.map(FakePartition.key))
        partition.isFull = false
        partition.run(for: 3_000)
        #expect(partition.stored("0/") == kept.map(FakePartition.key) && leftovers == [])
    }

    @Test func expiredPendingWritesNeedNoSpace() {
        partition.intercept = { [partition] in
            if $0.then.contains(where: { $0.key == FakePartition.key("k10") }) { partition.isFull = true }
            return nil
        }
        let steps: [Request.Step] = Self.keys.map { .call(Request.Call(words: "SET \($0) 1 PX 2000")) }
        _ = listener.client.submit([Request(.transaction(steps, watches: []))]) { _ in }
        partition.run(for: 500)
        #expect(other.run(existing) == ":12" && partition.stored("!w/").count == 3)
        partition.run(for: 4_000)
        #expect(partition.isFull && other.run(existing) == ":0" && leftovers == [])
    }

    @Test func aLateStepDoesNotUndoTheWriteThatSupersededIt() {
        var late: Transaction?
        partition.intercept = {
            guard $0.then.contains(where: { $0.key == FakePartition.key("k11") }) else { return nil }
            late = late ?? $0
            return .rejected(.full)
        }
        #expect(listener.run(command) == ":1" && other.run("INCR k10") == ":2")
        partition.intercept = { _ in nil }
        #expect(partition.perform(.transaction(late!)) == .transacted(false, []))
        partition.run(for: 3_000)
        #expect(other.run("MGET k10 k11") == "*2 $1 2 $1 1" && leftovers == [])
    }

    /// A restore can bring a task for the aborted write set together with its committed marker.
    @Test func thePartsOfPendingWritesAreNotReclaimed() throws {
        fillDisk(at: Self.firstStep)
        #expect(listener.run(command) == ":1")
        let marker = try #require(partition.records[Self.layout.rootKey]?.value.flatMap(WriteSetMarker.init(encoded:)))
        let task = WriteSet.reclaimTask(id: marker.id, in: Self.layout)
        partition.store(task.value!.bytes, at: task.key)
        partition.failOver()
        partition.run(for: 3_000)
        #expect(partition.stored("!w/").count == 3 && partition.stored("!r/") == [])
    }

    @Test func theLargestMarkerIsAcceptedByAFullDisk() {
        let limits = LargeCommitLimits()
        // A group commit has one large request and small ones, and a step also ends at its size in bytes.
        let steps = 2 * (limits.requestRecords / limits.stepRecords)
        var marker = WriteSetMarker(id: .max, steps: 0..<steps, root: Root().encoded)
        for step in marker.steps { marker.supersede(write: limits.stepRecords * 2 / 3, of: step) }
        #expect(
            ReclaimNote.matches(Self.layout.rootKey, marker.encoded)
                && WriteSetMarker(encoded: marker.encoded) == marker)
        #expect(!ReclaimNote.matches(WriteSet.reclaimTask(id: 1, in: Self.layout).key, marker.encoded))
    }

    @Test(arguments: [1, 2, 5, 100]) func aScanMergesThePendingWrites(limit: Int) throws {
        for name in ["a", "c", "d", "g"] { partition.store([49], at: FakePartition.key("p" + name)) }
        let values: [(String, RecordSet.Value?)] = [
            ("pb", .init([1])), ("pc", nil), ("pd", .init([1])), ("pe", .init([1], expiresAt: 1)), ("ph", .init([1])),
            ("o", .init([1])), ("q", .init([1])), ("pi", .init([1])),
        ]
        let set = WriteSet(
            id: 1, values.map { (FakePartition.key($0), $1) }, in: Self.layout, stepRecords: 2, stepBytes: 99)
        var marker = WriteSetMarker(id: 1, steps: set.stepNumbers, root: nil)
        let pending = PendingWrites(marker, set)
        let deleted = try #require(pending.write(of: FakePartition.key("pi")))
        marker.supersede(write: deleted.index, of: deleted.step)
        partition.store(marker.encoded, at: Self.layout.rootKey)
        let base = LeaderSource(partition, scanPolicy: .allowed(wallTime: 0))
        base.continueOnWorker(with: partition)
        var (found, after): ([Key], Key?) = ([], nil)
        repeat {
            let page = try PendingView(pending, over: base, in: Self.layout, wallMilliseconds: 2)
                .scan(prefix: FakePartition.key("p").bytes, after: after, limit: limit)
            #expect(page.keys.count <= limit)
            (found, after) = (found + page.keys, page.resumeAfter)
        } while after != nil
        #expect(found == ["pa", "pb", "pd", "pg", "ph"].map(FakePartition.key))
    }

    // MARK: Waiting

    @Test func clientsWaitBeyondTheirTimeoutWhileALargeCommandMakesProgress() {
        var (next, count) = (partition.now, 0)
        partition.intercept = { [partition] _ in
            guard partition.now >= next || count >= Self.transactions.count else { return .rejected(.overloaded) }
            (next, count) = (partition.now + FakeListener.timeout, count + 1)
            return nil
        }
        let result = start(afterwards: { [listener.start("INCR small"), other.start("INCR k10")] })
        #expect(result == [":1", ":2", ":2"])
    }

    @Test(arguments: [2, firstStep]) func aClientWaitsForMinutesWhileTheBackendFlushes(before transaction: Int) {
        var count = 0
        let end = partition.now + 330_000
        partition.isFlushingBacklog = true
        partition.intercept = { [partition] _ in
            count += 1
            return count >= transaction && partition.now < end ? .rejected(.overloaded) : nil
        }
        let result = listener.start(command)
        while result.text == nil, partition.now < end + 10_000 {
            partition.run(for: 20)
            partition.skip(80)
        }
        #expect(result.text == ":1" && partition.now >= end)
    }

    @Test func clientsStopWaitingWhenALargeCommandMakesNoProgress() {
        var count = 0
        partition.intercept = { _ in
            count += 1
            return count < Self.firstStep ? nil : .rejected(.overloaded)
        }
        #expect(start(afterwards: { [listener.start("INCR small")] }) == ["uncertain", "unavailable"])
    }

    /// The results of the command, and of those that start while it runs.
    private func start(afterwards: () -> [FakeListener.Result]) -> [String?] {
        var results = [listener.start(command)]
        partition.run(for: 20)
        results += afterwards()
        partition.run(for: 2 * WriteSetDriver.progressTimeout) { results.allSatisfy { $0.text != nil } }
        return results.map(\.text)
    }

    @Test func clientsWaitForALongRequestOnTheWorker() {
        partition.isWorkerStalled = true
        let result = listener.start("DEL small" + String(repeating: " absent", count: 1_100))
        partition.run(for: 4_000)
        partition.isWorkerStalled = false
        partition.run()
        #expect(result.text == ":1")
    }

    @Test func clientsWaitForASlowBackend() {
        (partition.areReadsSlow, partition.isWorkerStalled) = (true, true)
        let result = listener.start("INCR small")
        partition.run(for: 4 * FakeListener.timeout)
        partition.isWorkerStalled = false
        partition.run()
        #expect(result.text == ":2")
    }

    @Test func aSlowNoOpRequestDoesNotRunAgainWhenResent() {
        let steps: [Request.Step] = ["DEL absent", "KEYS *"].map { .call(Request.Call(words: $0)) }
        (partition.listingTime, listener.nextFates) = (1_200, [.delayed])
        _ = listener.client.submit([Request(.transaction(steps, watches: []))]) { _ in }
        partition.run(for: 5)
        let attempt = listener.delayed[0]
        listener.fate = .stuck
        for _ in 0..<2 {
            listener.delayed = [attempt]
            listener.deliverDelayed()
        }
        #expect(partition.listings == 1)
    }

    @Test func aResentNoOpRequestGetsItsLongReply() {
        partition.store(Bytes(repeating: 49, count: 1 << 20), at: FakePartition.key("long"))
        let steps: [Request.Step] = ["DEL absent", "GET long"].map { .call(Request.Call(words: $0)) }
        var isResponded = false
        listener.nextFates = [.timedOut, .delivered, .stuck]
        _ = listener.client.submit([Request(.transaction(steps, watches: []))]) {
            if case .responses(let responses) = $0 { isResponded = responses[0].bytes > 1 << 20 }
        }
        partition.run()
        #expect(isResponded)
    }

    @Test func listenersKeepTheirLeaderDuringALongRequest() {
        partition.run(for: 1_000)
        partition.isWorkerStalled = true
        listener.start("KEYS *")
        let polls = other.polls
        partition.run(for: 4_000) { other.client.listeners.isEmpty }
        #expect(other.client.listeners.count == 2 && other.polls >= polls + 3)
    }

    @Test func aLeaderThatFailsWhileCommittingDoesNotMakeTheCommandSuspect() {
        var count = 0
        partition.intercept = { _ in
            count += 1
            return count == 1 ? nil : .rejected(.overloaded)
        }
        let result = listener.start(command)
        partition.run(for: 700)
        partition.intercept = { _ in nil }
        listener.client.recordLostLeader()
        partition.failOver()
        partition.run(for: 1_000)
        #expect(result.text == ":1")
    }
}
