import KVOperations
import KVProtocols
import KVService
import Testing

@Suite struct RedisValueLimitTests {
    private let limits = ValueLimits(ordinary: 1, redis: 2)

    @Test(arguments: [
        "{jobs}0/", "{jobs}15/a", "{a_-9}0123456789abcdef/a", "{jobs}!p/0123456789abcdef/1", "{jobs}!s/0/a",
        "{\(String(repeating: "n", count: 32))}0/a",
    ])
    func `the records of a Redis database have the higher limit`(name: String) {
        #expect(limits.limit(for: Array(name.utf8)) == 2)
        #expect(limits.limit(forAnyOf: [key("a"), key(name)]) == 2)
    }

    @Test(arguments: [
        "", "a", "{", "{jobs", "{jobs}", "{jobs}0", "{jobs}/a", "{jobs}16/a", "{jobs}a/a", "{jobs}0a", "{}0/a",
        "{Jobs}0/a", "a{jobs}0/a", "{\(String(repeating: "n", count: 33))}0/a",
    ])
    func `other keys have the ordinary limit`(name: String) { #expect(limits.limit(for: Array(name.utf8)) == 1) }

    @Test func `a lower Redis limit does not restrict HTTP`() {
        #expect(ValueLimits(ordinary: 2, redis: 1).limit(for: Array("{jobs}0/a".utf8)) == 2)
    }

    @Test(arguments: [Entry.submit, .execute]) func `a put is checked against its key's limit`(_ entry: Entry)
        async throws
    {
        let longest: Int = (1 << 20) + 1
        let fixture = Fixture(redisValueBytes: longest)
        await expectError(.valueTooLarge) { try await fixture.run(put("{jobs}a", bytes: longest), via: entry) }
        await expectError(.valueTooLarge) { try await fixture.run(put("{jobs}0/a", bytes: longest + 1), via: entry) }
        #expect(fixture.accesses == 0)
        try await fixture.run(put("{jobs}0/a", bytes: longest), via: entry)
        #expect(fixture.accesses == 1)
    }
}
