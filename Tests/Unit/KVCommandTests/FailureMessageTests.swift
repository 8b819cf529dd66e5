import ArgumentParser
import KVClient
import Testing

@testable import kv

@Suite struct FailureMessageTests {
    @Test func `a usage error of a running command has that command's usage`() throws {
        let message = try #require(Invocation.message(for: ValidationError("no"), in: CompareBackends.self))
        #expect(message.hasPrefix("Error: no\nUsage: kv backend compare "))
        #expect(message.hasSuffix("See 'kv backend compare --help' for more information."))
    }

    @Test func `a key in the server's error stays on one line`() async throws {
        let server = try await FakeServer(.json(#"{"title":"T","detail":"a\nb","code":"not_found"}"#, status: 404))
        let failure = await #expect(throws: CommandFailure.self) { try await server.endpoint().request(.get, "/kv/k") }
        #expect(failure?.message == #"T: a\u{a}b"#)
    }

    @Test(arguments: ["damaged", "storage_failed", "overloaded"])
    func `only an unreadable key may be replaced without a check`(code: String) async throws {
        let server = try await FakeServer(.problem(503, code))
        let redis = RedisWriteGuard(context: try TargetOptions.parse(["--url", server.url]).context())
        let isAllowed = (try? await redis.checkWrite("{user}1/name")) != nil
        #expect(isAllowed == (code != "overloaded"))
    }

    @Test func `an expired CA takes precedence over the server's certificate`() {
        func problem(_ server: Int?, _ authority: Int?) -> String {
            CertificateDates.expiryMessage(serverExpiry: server, caExpiry: authority, now: 100) ?? "none"
        }
        #expect([problem(101, 101), problem(nil, nil)] == ["none", "none"])
        #expect(problem(60, 101).hasPrefix("it expired at 1970-01-01T00:01:00Z"))
        #expect(problem(60, 99).hasPrefix("the CA certificate in KV_CA expired at 1970-01-01T00:01:39Z"))
    }
}
