import HTTPTypes
import HummingbirdCore
import KVLimits
import KVSecurity
import NIOCore
import Synchronization
import Testing

@testable import KVHTTP

@Suite struct EventStreamsTests {
    private final class Written: Sendable {
        let texts = Mutex<[String]>([])
    }

    private struct Writer: ResponseBodyWriter {
        let written: Written
        mutating func write(_ buffer: ByteBuffer) async throws {
            written.texts.withLock { $0.append(String(buffer: buffer)) }
        }
        consuming func finish(_ trailingHeaders: HTTPFields?) async throws {
            written.texts.withLock { $0.append("end") }
        }
    }

    @Test func `one token gets half of the streams, and some are reserved for admins`() throws {
        let streams = StreamLimit(16)
        func take(_ name: String, _ rights: Grant.Rights, _ count: Int) -> [StreamLimit.Permit] {
            (0..<count).compactMap { _ in
                do { return try streams.acquirePermit(for: Grant(name: name, rights: rights)) } catch { return nil }
            }
        }
        var one = take("one", .read, 20)
        #expect(one.count == 8)
        let two = take("two", .write, 20)
        #expect(two.count == 6)
        #expect(take("three", .read, 1).isEmpty)
        let admins = take("admin", .admin, 20)
        #expect(admins.count == 2)
        one.removeLast()
        #expect(take("three", .read, 2).isEmpty, "places of admins are not for others")
        withExtendedLifetime((one, two, admins)) {}
    }

    @Test func `a stream is closed when its token is revoked`() async throws {
        let written = Written()
        let client = EventStreams.Client(
            grant: Grant(name: "app", rights: .read),
            isStillGranted: { written.texts.withLock { $0.count } < 3 })
        let response = try EventStreams().stream(for: client) { writer in
            while true { try await writer.write(ByteBuffer(string: "event")) }
        }
        try await response.body.write(Writer(written: written))
        #expect(written.texts.withLock { $0 } == ["event", "event", "event", "end"])
    }
}
