import Testing

@testable import KVClient

@Suite struct ProbeWaitersTests {
    @Test(.timeLimit(.minutes(1))) func `a probe wakes calls that begin to wait before or after it finishes`() async {
        let waiters = ProbeWaiters()
        let seen = waiters.finishedCount
        let early = Task { await waiters.wait(after: seen, timeout: .seconds(90)) }
        await waiters.wait(after: seen, timeout: .milliseconds(10))
        waiters.wakeAll()
        await early.value
        await waiters.wait(after: seen, timeout: .seconds(90))
    }
}
