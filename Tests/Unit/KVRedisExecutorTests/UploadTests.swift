import KVOperations
import KVProtocols
import Testing

@testable import KVRedisExecutor

/// Messages of over 100 bytes are sent in parts here, so the command needs four.
@Suite struct UploadTests {
    private let partition = FakePartition()
    private let listener: FakeListener
    private let command = "APPEND key " + String(repeating: "v", count: 300)

    init() {
        partition.undividedBytes = 100
        listener = partition.addListener()
    }

    @Test func thePartsAreJoinedInOrder() {
        let value = (100..<200).map(String.init).joined()
        #expect(listener.run("SET key \(value)") == "+OK" && listener.run("GET key") == "$300 \(value)")
    }

    @Test(arguments: 0..<4, [FakeListener.Fate.responseLost, .delayed, .timedOut])
    func aCommandRunsOnceDespiteALostOrDelayedPart(index: Int, fate: FakeListener.Fate) {
        listener.nextPartFates = Array(repeating: .delivered, count: index) + [fate]
        #expect(listener.run(command) == ":300")
        listener.deliverDelayed()
        #expect(listener.nextPartFates.isEmpty && listener.run("STRLEN key") == ":300")
    }

    @Test(arguments: 1..<6) func aNewLeaderGetsAllPartsAgain(steps: UInt64) {
        let result = listener.start(command)
        partition.run(for: 5 * steps)
        partition.failOver()
        partition.run(for: 400)
        #expect(result.text == ":300" && listener.run("STRLEN key") == ":300")
    }

    @Test func concurrentUploadsTakeTurns() {
        let results = [listener.start(command), partition.addListener().start(command)]
        partition.run(for: 400)
        #expect(results.map(\.text) == [":300", ":600"])
    }

    @Test func aSlowUploadOutlastsTheTimeout() {
        let result = listener.start("APPEND key " + String(repeating: "v", count: 9_000))
        for _ in 0..<200 where result.text == nil {
            partition.run(for: 5)
            partition.skip(20)
        }
        #expect(result.text == ":9000" && partition.now > 1_000 + 4 * FakeListener.timeout)
    }

    @Test func anAbandonedUploadFreesItsSlotAndAWritePreemptsARead() {
        func add(from sender: UInt64, isRead: Bool, to upload: inout Upload) -> Bool {
            let part = MessagePart(uploadID: 1, isReadBatch: isRead, index: 0, isLast: false, bytes: [1])
            if case .incomplete = upload.add(part, from: sender, now: 0) { return true }
            return false
        }
        var upload = Upload()
        let accepted = [(1, true), (2, true), (2, false), (1, false), (1, true)].map {
            add(from: $0, isRead: $1, to: &upload)
        }
        #expect(accepted == [true, false, true, false, false])
        upload.dropIfIdle(now: 10_000)
        let isAccepted = add(from: 1, isRead: true, to: &upload)
        #expect(isAccepted)
    }
}
