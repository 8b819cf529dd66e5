import KVLimits
import KVOperations
import KVProtocols
import KVSecurity
import KVService
import Synchronization
import Testing

@Suite struct SamplingTests {
    private final class Clock: Sendable {
        let milliseconds = Atomic<UInt64>(50_000)
    }

    private let clock = Clock()

    private func record(_ name: String, in sampler: RequestSampler) {
        sampler.record(.init(Array(name.utf8), .key, isWrite: false, token: "", address: ""))
    }

    private func rate(of prefix: String, in sampler: RequestSampler) -> Double {
        sampler.recentSamples().filter { $0.sample.bytes.starts(with: prefix.utf8) }.map(\.rate).reduce(0, +)
    }

    @Test func `a busy key is found among many, in bounded memory, although it recurs regularly`() {
        let sampler = RequestSampler { [clock] in clock.milliseconds.load(ordering: .relaxed) }
        for number in 0..<240_000 {
            if number % 20 == 0 { clock.milliseconds.add(1, ordering: .relaxed) }
            record(number % 4 == 1 ? "hot" : "key\(number)", in: sampler)
        }
        #expect(sampler.recentSamples().count <= 11 * RequestSampler.maximumSamplesPerSecond)
        #expect((4_250...5_750).contains(rate(of: "hot", in: sampler)))
        #expect((18_000...22_000).contains(rate(of: "", in: sampler)))
        clock.milliseconds.add(11_000, ordering: .relaxed)
        #expect(sampler.recentSamples().isEmpty)
        for _ in 0..<200 { record("after the burst", in: sampler) }
        for _ in 0..<3 { record("rare", in: sampler) }
        #expect(abs(rate(of: "rare", in: sampler) - 0.3) < 0.001)
    }

    @Test func `a token sees only its keys, and only an admin sees who the other clients are`() async throws {
        let fixture = Fixture()
        var (jobs, writer) = (
            Grant(name: "jobs", rights: .read, prefix: Array("jobs/".utf8)), Grant(name: "writer", rights: .write)
        )
        (jobs.address, writer.address) = ("192.0.2.1", "192.0.2.2")
        try await fixture.run(.get(key("jobs/1")), via: .submit, as: jobs)
        try await fixture.run(put("jobs/2"), via: .batch, as: writer)
        try await fixture.run(put("secret"), via: .then, as: writer)
        await #expect(throws: ServiceError.self) { try await fixture.run(.get(key("denied")), via: .submit, as: jobs) }
        func seen(by grant: Grant) -> [String] {
            fixture.service.recentOperations(as: grant).map(\.sample).map {
                "\(String(decoding: $0.bytes, as: UTF8.self)) \($0.isWrite) \($0.token) \($0.address)"
            }.sorted()
        }
        #expect(seen(by: jobs) == ["jobs/1 false jobs ", "jobs/2 true  "])
        #expect(seen(by: writer) == ["jobs/1 false  ", "jobs/2 true writer ", "secret true writer "])
        #expect(
            seen(by: Grant(name: "admin", rights: .admin)) == [
                "jobs/1 false jobs 192.0.2.1", "jobs/2 true writer 192.0.2.2", "secret true writer 192.0.2.2",
            ])
    }
}
