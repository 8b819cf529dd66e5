import KVPlacement
import KVProtocols
import Testing

@Suite struct FailureDetectorTests {
    private let node = NodeID(1)

    private func step(_ detector: inout FailureDetector, from: Int, to: Int) -> [FailureDetector.Change] {
        stride(from: from, through: to, by: 100).flatMap { detector.step(now: $0) }
    }

    @Test func aSilentNodeBecomesSuspectThenDownThenDueForReplacement() {
        var detector = FailureDetector()
        detector.watch(node, now: 0)
        #expect(step(&detector, from: 0, to: 1400).isEmpty)
        #expect(detector.status(of: node)?.condition == .up)
        _ = step(&detector, from: 1500, to: 2900)
        #expect(detector.status(of: node)?.condition == .suspect)
        #expect(detector.isLive(node))
        #expect(step(&detector, from: 3000, to: 7900) == [.failed(node, silentFor: 3000, isFailing: false)])
        #expect(!detector.isLive(node))
        #expect(step(&detector, from: 8000, to: 20_000) == [.needsReplacement(node)])
        #expect(detector.recordHeartbeat(node, healthy: true, now: 20_050) == .returned(node, downFor: 17_050))
        #expect(detector.status(of: node)?.condition == .up)
    }

    @Test func aNodeThatCannotWriteIsDownImmediately() {
        var detector = FailureDetector()
        #expect(detector.recordHeartbeat(node, healthy: true, now: 0) == nil)
        #expect(
            detector.recordHeartbeat(node, healthy: false, now: 500) == .failed(node, silentFor: 0, isFailing: true))
        #expect(detector.recordHeartbeat(node, healthy: false, now: 1000) == nil)
        #expect(detector.status(of: node)?.isFailing == true)
        #expect(detector.recordHeartbeat(node, healthy: true, now: 1500) == .returned(node, downFor: 1000))
    }

    @Test func aPauseOfTheDetectorMarksNoNodeAsFailed() {
        var detector = FailureDetector()
        detector.watch(node, now: 0)
        _ = step(&detector, from: 0, to: 500)
        #expect(detector.step(now: 60_000).isEmpty)
        #expect(step(&detector, from: 60_100, to: 63_000).count == 1)
    }

    @Test func aNodeSettlesAfterAWhile() {
        var detector = FailureDetector()
        detector.watch(node, now: 0)
        #expect(!detector.isStable(node, now: 2999))
        #expect(detector.isStable(node, now: 3000))
        #expect(!detector.isStable(NodeID(9), now: 3000))
    }

    @Test func simultaneousFailuresRaiseTheAlarmOnce() {
        var alarm = MassFailureAlarm(windowMilliseconds: 1000)
        func loss(_ node: Int, _ since: Int) -> MassFailureAlarm.FailedNode {
            .init(node: NodeID(UInt32(node)), failedAt: since)
        }
        #expect(alarm.step(downNodes: [loss(1, 0)], nodeCount: 4) == nil)
        #expect(alarm.step(downNodes: [loss(1, 0), loss(2, 900)], nodeCount: 4) == .raised(ids(1, 2)))
        #expect(alarm.step(downNodes: [loss(1, 0), loss(2, 900)], nodeCount: 4) == nil)
        #expect(alarm.step(downNodes: [loss(2, 900)], nodeCount: 4) == .cleared)
        #expect(!alarm.isRaised)
    }

    @Test func failuresFarApartAreNotSimultaneous() {
        var alarm = MassFailureAlarm(windowMilliseconds: 1000)
        let losses = [
            MassFailureAlarm.FailedNode(node: NodeID(1), failedAt: 0),
            MassFailureAlarm.FailedNode(node: NodeID(2), failedAt: 1001),
        ]
        #expect(alarm.step(downNodes: losses, nodeCount: 4) == nil)
    }

    @Test func anAcknowledgedFailureDoesNotRaiseTheAlarmAgain() {
        var alarm = MassFailureAlarm()
        let losses = [
            MassFailureAlarm.FailedNode(node: NodeID(1), failedAt: 0),
            MassFailureAlarm.FailedNode(node: NodeID(2), failedAt: 0),
        ]
        _ = alarm.step(downNodes: losses, nodeCount: 4)
        let acknowledgements = [alarm.acknowledge(), alarm.acknowledge()]
        #expect(acknowledgements == [true, false])
        #expect(alarm.step(downNodes: losses, nodeCount: 4) == nil)
        #expect(alarm.step(downNodes: [], nodeCount: 4) == nil)
        #expect(alarm.step(downNodes: losses, nodeCount: 4) == .raised(ids(1, 2)))
    }
}
