import KVProtocols
import KVReplication
import Testing

@testable import KVNode
@testable import KVStorage

/// Which requests a node rejects while its reader threads are more than two seconds behind.
@Suite struct ReadBacklogTests {
    private let node: SteppedCore

    init() throws {
        node = try SteppedCore()
        // The backend is not read until the new replica's first flush.
        node.run(for: 100)
        node.flush()
        #expect(node.outcome(of: .put("buffered", bytes: 1))?.isApplied == true)
        try node.slowDownReads()
    }

    private func gets(_ prefix: String) -> [Operation] { (0..<200).map { .get(try! Key("{t}\(prefix)\($0)")) } }

    private func transaction(_ prefix: String) -> Operation {
        .transaction(Transaction(tests: [], then: gets(prefix), otherwise: []))
    }

    /// No single read hangs.
    private func fallBehind(with operations: [Operation]) {
        for operation in operations { _ = node.begin(operation, timeout: 60_000) }
        for _ in 0..<3 {
            for _ in 0..<24 { node.storage.prefetcher.pool?.runQueuedRead(at: 0) }
            node.storage.prefetcher.collectCompletedReads()
            node.run(for: 800)
        }
    }

    @Test func `operations that need no read continue`() throws {
        fallBehind(with: gets("a"))
        #expect(node.outcome(of: .get(try Key("other"))) == .rejected(.overloaded))
        #expect(node.outcome(of: .put("buffered", bytes: 2))?.isApplied == true)
        #expect(node.core.checkInvariants() == [])
    }

    @Test func `a request with many keys does not cause small requests to be rejected`() throws {
        fallBehind(with: [transaction("a")])
        #expect(node.outcome(of: transaction("b")) == .rejected(.overloaded))
        let small = node.begin(.get(try Key("other")))
        repeat {
            node.storage.prefetcher.collectCompletedReads()
        } while node.storage.prefetcher.pool?.runQueuedRead(at: 0) == true
        node.run()
        #expect(small() == .absent)
    }
}
