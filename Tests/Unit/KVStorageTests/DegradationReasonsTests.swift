import KVProtocols
import Testing

@testable import KVStorage

@Suite struct DegradationReasonsTests {
    private func hang(_ degradation: inout DegradationReasons, at now: UInt64, for time: Duration?) {
        degradation.detectHang(nowMilliseconds: now, batchTimeout: .seconds(5)) { time }
    }

    @Test func `each degradation reason hides the less urgent ones until it clears`() {
        var degradation = DegradationReasons(path: "data")
        func reports(_ prefix: String, isBallastShort: Bool = true) -> Bool {
            degradation.reason(isBallastShort: isBallastShort)?.message.hasPrefix(prefix) == true
        }
        degradation.setJournalError(StorageError(.full, "journal"))
        degradation.setFlushError(StorageError(.io, "flush"))
        hang(&degradation, at: 500, for: .seconds(6))
        degradation.updateFreeSpace(0, reserve: 100)
        degradation.setBackendNotice("notice")
        #expect(reports("journal"))
        degradation.setJournalError(nil)
        #expect(reports("flush"))
        #expect(degradation.reasonBesidesHang(isBallastShort: true)?.message == "flush")
        degradation.setFlushError(nil)
        #expect(reports("the backend has not finished a write for 6 s"))
        #expect(degradation.reasonBesidesHang(isBallastShort: true) == nil)
        hang(&degradation, at: 1_000, for: nil)
        #expect(reports("the disk is full"))
        #expect(reports("the disk is nearly full", isBallastShort: false))
        degradation.updateFreeSpace(125, reserve: 100)
        #expect(reports("notice", isBallastShort: false))
        degradation.setBackendNotice("")
        #expect(degradation.reason(isBallastShort: false) == nil)
    }

    @Test func `the disk becomes low below the reserve and recovers at a quarter above it`() {
        var degradation = DegradationReasons(path: "data")
        var isLow: [Bool] = []
        for bytes: UInt64 in [100, 99, 124, 125, 100] {
            degradation.updateFreeSpace(bytes, reserve: 100)
            isLow.append(degradation.isDiskLow(isBallastShort: false))
        }
        #expect(isLow == [false, true, true, false, false])
    }

    @Test func `a low disk recovers at the reserve itself once most of the data is deleted`() {
        var degradation = DegradationReasons(path: "data")
        let steps: [(free: UInt64, stored: UInt64)] = [
            (99, 10), (89, 20), (110, 10), (99, 9), (100, 9), (99, 9), (110, 9),
        ]
        var (isLow, isLowAfterDeletes): ([Bool], [Bool]) = ([], [])
        for step in steps {
            degradation.updateFreeSpace(step.free, reserve: 100, storedBytes: step.stored)
            isLow.append(degradation.isDiskLow(isBallastShort: false))
            isLowAfterDeletes.append(degradation.isLowAfterDeletes)
        }
        #expect(isLow == [true, true, true, true, false, true, true])
        #expect(isLowAfterDeletes == [false, false, false, true, false, false, false])
    }

    @Test func `a low disk reports its current free space and the amount that it needs`() {
        var degradation = DegradationReasons(path: "data")
        for megabytes: UInt64 in [37, 159] { degradation.updateFreeSpace(megabytes << 20, reserve: 128 << 20) }
        let message = degradation.reason(isBallastShort: false)?.message
        #expect(message?.contains("159 MiB are free, and writes resume at 160 MiB") == true)
    }

    @Test func `the disk is not merely low if the journal fails, or a flush fails for another reason`() {
        var degradation = DegradationReasons(path: "data")
        #expect(degradation.isDiskLow(isBallastShort: true))
        degradation.setFlushError(StorageError(.readOnly, "flush"))
        #expect(!degradation.isDiskLow(isBallastShort: true))
        degradation.setFlushError(StorageError(.full, "flush"))
        #expect(degradation.isDiskLow(isBallastShort: false))
        degradation.setJournalError(StorageError(.full, "journal"))
        #expect(!degradation.isDiskLow(isBallastShort: true))
    }

    @Test func `a batch is reported as hung after its timeout, which is checked twice a second`() {
        var degradation = DegradationReasons(path: "data")
        hang(&degradation, at: 500, for: .seconds(5))
        #expect(!degradation.isBackendBlocked)
        hang(&degradation, at: 999, for: .seconds(6))
        #expect(!degradation.isBackendBlocked)
        hang(&degradation, at: 1_000, for: .seconds(6))
        #expect(degradation.isBackendBlocked)
    }
}
