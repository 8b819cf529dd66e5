import KVProtocols
import KVSystem
import KVTestSupport
import Synchronization
import Testing

@testable import KVNode

@Suite struct SharedListingTests {
    /// Each reply carries the number of its listing. The first listing hangs until it is cancelled.
    private final class Source: Sendable {
        let request = ListRequest(prefix: [], after: nil, limit: 1, values: false, localOnly: false)
        let listings: SharedListings
        let begun = Atomic(0)

        init(maximumWait: Duration) { listings = SharedListings(maximumWait: maximumWait) }

        func start() -> Task<Int, Never> {
            Task {
                await listings.run(request) {
                    let number = begun.add(1, ordering: .relaxed).newValue
                    if number == 1 { try? await Task.sleep(for: .seconds(3_600)) }
                    return .unavailable(partitionCount: number)
                }.incomplete.count
            }
        }
    }

    @Test(arguments: [false, true])
    func `requests during a listing share the next listing, unless it is cancelled`(isCancelled: Bool) async throws {
        let source = Source(maximumWait: .seconds(3_600))
        let first = source.start()
        try await eventually("the first listing runs") { source.begun.load(ordering: .relaxed) == 1 }
        let second = source.start()
        try await eventually("one waits") { source.listings.waitingCount(for: source.request) == 1 }
        let third = source.start()
        try await eventually("two wait") { source.listings.waitingCount(for: source.request) == 2 }
        if isCancelled { second.cancel() }
        first.cancel()
        #expect(await [first.value, second.value, third.value] == [1, 2, isCancelled ? 3 : 2])
        #expect(await source.start().value == (isCancelled ? 4 : 3))
    }

    @Test func `a hung listing does not block the next`() async throws {
        let source = Source(maximumWait: .milliseconds(1))
        let first = source.start()
        defer { first.cancel() }
        try await eventually("the first listing runs") { source.begun.load(ordering: .relaxed) == 1 }
        #expect(await source.start().value == 2)
    }
}
