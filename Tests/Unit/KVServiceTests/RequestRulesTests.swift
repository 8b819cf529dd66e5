import KVLimits
import KVNode
import KVOperations
import KVProtocols
import KVSecurity
import KVService
import Testing

func expectError(
    _ code: ServiceError.Code, at location: SourceLocation = #_sourceLocation, _ body: () async throws -> Void
) async {
    let error = await #expect(throws: ServiceError.self, sourceLocation: location) { try await body() }
    #expect(error?.code == code, sourceLocation: location)
}

/// A rejected request must never reach the node, whichever method the front end calls.
@Suite struct RequestRulesTests {
    private let fixture = Fixture()
    private let reader = Grant(name: "reader", rights: .read)
    private let jobs = Grant(name: "jobs", rights: .write, prefix: Array("jobs/".utf8))

    @Test(arguments: Entry.allCases) func `every entry point checks permissions`(_ entry: Entry) async throws {
        for write in [put("a"), .delete(key("a"), .none), .increment(key("a"), by: 1)] {
            for grant in [reader, jobs, .nothing] {
                await expectError(.forbidden) { try await fixture.run(write, via: entry, as: grant) }
            }
        }
        await expectError(.forbidden) { try await fixture.run(.get(key("jobs")), via: entry, as: jobs) }
        await expectError(.forbidden) {
            try await fixture.run(put("a", expiresAt: Operation.keptExpiry), via: entry, as: reader)
        }
        let nested = Operation.transaction(Transaction(tests: [], then: [put("jobs/1"), put("z")], otherwise: []))
        for operation in [nested, .barrier] {
            await expectError(.badParameter) { try await fixture.run(operation, via: entry, as: jobs) }
        }
        #expect(fixture.accesses == 0)
        try await fixture.run(put("jobs/1"), via: entry, as: jobs)
        try await fixture.run(.get(key("a")), via: entry, as: reader)
        #expect(fixture.accesses == 2)
    }

    @Test func `a prefix restricts every kind of read`() async throws {
        let reads: [(String) async throws -> Void] = [
            { _ = try await fixture.service.readLocal(key($0), as: jobs, lease: fixture.lease) },
            { _ = try await fixture.service.replicas(of: key($0), as: jobs) },
            { try await fixture.list(ListingQuery(prefix: Array($0.utf8), limit: 1), as: jobs) },
            { try await fixture.watch($0, as: jobs).run { _ in } },
            { try await fixture.transact([.init(key($0), .absent)], as: jobs) },
        ]
        for read in reads { await expectError(.forbidden) { try await read("jobs") } }
        #expect(fixture.accesses == 0)
        for read in reads { try await read("jobs/") }
        #expect(fixture.accesses == reads.count)
    }

    @Test(arguments: Entry.allCases) func `every entry point checks limits`(_ entry: Entry) async throws {
        await expectError(entry == .then || entry == .otherwise ? .transactionTooLarge : .valueTooLarge) {
            try await fixture.run(put("a", bytes: 1_048_577), via: entry)
        }
        for timeout in [0, 60_001] {
            await expectError(.badParameter) { try await fixture.run(put("a"), via: entry, timeout: timeout) }
        }
        for write in [put("a", expiresAt: .max - 1), .increment(key("a"), by: 1, expiresAt: .max)] {
            await expectError(.badParameter) { try await fixture.run(write, via: entry) }
        }
        #expect(fixture.accesses == 0)
        try await fixture.run(put("a", bytes: 1_048_576, expiresAt: Fixture.now + 3_153_600_000_000), via: entry)
        #expect(fixture.accesses == 1)
    }

    @Test func `an invalid batch runs none of its operations`() async throws {
        func run(_ batch: [Operation]) async throws {
            _ = try await fixture.service.batch(batch, timeout: 60_000, as: jobs, lease: fixture.lease)
        }
        await expectError(.forbidden) { try await run([put("jobs/1"), put("z")]) }
        await expectError(.badParameter) { try await run(Array(repeating: put("jobs/1"), count: 1_001)) }
        try await run(Array(repeating: put("jobs/1"), count: 1_000))
        #expect(fixture.accesses == 1_000)
    }

    @Test func `transactions are validated`() async throws {
        let most = (0..<128).map { put("{t}\($0)") }
        let compared = Transaction.Test(key("a"), .value(Array(repeating: 0, count: 1 << 20)))
        await expectError(.badParameter) { try await fixture.transact(otherwise: most + [put("{t}x")]) }
        await expectError(.badParameter) { try await fixture.transact(then: [put("a", .absent)]) }
        await expectError(.duplicateKey) { try await fixture.transact(then: [put("a"), .delete(key("a"), .none)]) }
        await expectError(.differentSlots) { try await fixture.transact(then: [put("a")], otherwise: [put("b")]) }
        await expectError(.transactionTooLarge) { try await fixture.transact([compared], then: [put("a")]) }
        #expect(try await fixture.transact() == .transacted(true, []))
        try await fixture.transact(then: most, otherwise: most)
        #expect(fixture.accesses == 1)
    }

    @Test func `with one partition a transaction may use any keys`() async throws {
        let single = Fixture(.init(hasOnePartition: true))
        try await single.transact(then: [put("a"), put("{t}b")])
        #expect(single.operations.map(\.keys) == [[key("a"), key("{t}b")]])
    }

    @Test func `listings are validated`() async {
        let invalid: [ListingQuery] = [
            .init(limit: 0), .init(limit: 1_001), .init(delimiter: [], limit: 1), .init(delimiter: [0xFF], limit: 1),
            .init(limit: 1, includesValues: true, previewBytes: 0),
            .init(limit: 1, includesValues: false, previewBytes: 1),
        ]
        for query in invalid { await expectError(.badParameter) { try await fixture.list(query) } }
        #expect(fixture.accesses == 0)
    }
}
