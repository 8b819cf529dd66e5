import KVProtocols
import KVSnapshot
import Testing

@Suite struct BackupPlanTests {
    private typealias Plan = BackupPlan<Int>

    /// A cluster of three partitions, in which every request takes 100 ms.
    private final class Run {
        var plan = Plan(partitions: 4..<7, now: 0)
        var now: UInt64 = 0
        var cutCount: UInt64 = 0
        /// The partitions whose copy began, in order.
        var copies: [Int] = []
        var page: (Run, Int) -> Plan.Page? = { _, _ in nil }
        var urgent: [Int] = []
        var cutsPass = true
        var isOutputFull = false

        var cut: Version { Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: cutCount) }

        /// Returns `nil` once the plan has finished or the time is over.
        func run(until end: UInt64 = 600_000) -> Plan.Failure? {
            while now < end {
                now += 100
                switch plan.next(now: now, isOutputFull: isOutputFull) {
                case .fetch(let partition, _, let cursor):
                    if cursor == nil { copies.append(partition) }
                    plan.received(
                        page(self, partition) ?? .complete(0, cut: cutCount > 0 ? cut : nil), of: partition, now: now)
                case .poll: plan.polled(urgent: urgent, now: now)
                case .cut where cutsPass:
                    cutCount += 1
                    plan.tookCut([4: cut, 5: cut, 6: cut], now: now)
                case .cut: plan.missedCut(unavailable: [5], now: now)
                case .pause, .receive: break
                case .finished: return nil
                case .failed(let failure): return failure
                }
            }
            return nil
        }
    }

    @Test func `a lost scan costs one copy and another cut`() {
        let run = Run()
        run.page = { run, partition in run.cutCount == 1 && partition == 5 && run.copies.count == 3 ? .lost : nil }
        #expect(run.run() == nil)
        #expect(run.copies == [4, 5, 6, 5] && run.cutCount == 2)
    }

    @Test(arguments: [Version.zero, nil])
    func `a pass under another cut, or under none, costs a cut and no copy`(other: Version?) {
        let run = Run()
        run.page = { run, partition in run.cutCount == 1 && partition == 6 ? .complete(0, cut: other) : nil }
        #expect(run.run() == nil)
        #expect(run.copies == [4, 5, 6] && run.cutCount == 2)
    }

    @Test func `every persistent obstacle ends in its own failure`() {
        let cases: [(Plan.Page, Plan.Failure)] = [
            (.unavailable, .unavailable(partition: 5)), (.lost, .unstable(partition: 5)), (.overflowed, .outrun),
            (.complete(0, cut: nil), .outrun),
        ]
        for (page, failure) in cases {
            let run = Run()
            run.page = { $1 == 5 ? page : nil }
            #expect(run.run() == failure)
        }
        let (uncut, crowded) = (Run(), Run())
        uncut.cutsPass = false
        #expect(uncut.run() == .noCut)
        crowded.urgent = [4, 5]
        crowded.page = { _, _ in .more(0) }
        #expect(crowded.run() == .outrun)
    }

    @Test func `only pages of other partitions are requested while a page is in flight`() {
        var plan = Plan(partitions: 4..<7, now: 0)
        func next(_ inFlight: Set<Int>, now: UInt64 = 0) -> String { "\(plan.next(now: now, inFlight: inFlight))" }
        #expect(next([4]).hasPrefix("fetch(partition: 5") && next([4, 5]).hasPrefix("fetch(partition: 6"))
        #expect(next([4], now: 1_000) == "receive" && next([], now: 1_000) == "poll")
        plan.received(.complete(0, cut: nil), of: 6, now: 0)
        plan.received(.complete(0, cut: nil), of: 4, now: 0)
        #expect(next([5]) == "receive" && next([]).hasPrefix("fetch(partition: 5"))
        plan.received(.complete(0, cut: nil), of: 5, now: 0)
        #expect(next([]) == "cut")
    }

    @Test func `a busy node gets one request at a time until a node is short of memory`() {
        var plan = Plan(partitions: 4..<7, now: 0)
        func next(_ inFlight: Set<Int>) -> String { "\(plan.next(now: 0, inFlight: inFlight, isNodeBusy: true))" }
        #expect(next([]).hasPrefix("fetch(partition: 4") && next([4]) == "receive")
        plan.polled(urgent: [6], now: 0)
        #expect(next([4]).hasPrefix("fetch(partition: 6"))
        plan.polled(urgent: [], now: 0)
        #expect(next([4]) == "receive")
    }

    @Test func `copying waits for the output until a node is short of memory`() {
        let run = Run()
        run.isOutputFull = true
        #expect(run.run(until: 200_000) == nil && run.copies.isEmpty)
        run.urgent = [4]
        #expect(run.run(until: 201_000) == nil && run.copies.first == 4)
    }
}
