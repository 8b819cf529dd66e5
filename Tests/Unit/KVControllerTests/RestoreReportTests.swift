import KVDocuments
import KVProtocols
import Testing

@testable import KVController

@Suite struct RestoreReportTests {
    private static let wall = 1_767_225_600_000
    private var log = EventLog()
    private var count = 0

    private mutating func record(
        _ action: String, _ outcome: String, _ target: String, token: String = "admin",
        restore: AuditRecord.Restore? = nil
    ) {
        count += 1
        var audit = ClusterEvent.Audit(
            id: "\(count)", time: ControllerClock.iso8601Text(ofWallMilliseconds: Self.wall + count),
            action: "snapshot.\(action)",
            client: "", outcome: outcome)
        (audit.target, audit.token) = (target.isEmpty ? nil : target, token)
        audit.restore = restore
        _ = log.append(.audit, .info, "", node: nil, audit: audit, wall: Self.wall)
    }

    private var isNoted: Bool { !RestoreReport.notes(log.events, wall: Self.wall + 60_000).isEmpty }

    @Test(arguments: [
        ("", "ok", "mode=keep", false), ("", "ok", "mode=keep prefix=a/", true),
        ("", "ok", "mode=keep partitions=1", true), ("", "interrupted", "mode=keep", true),
        ("", "failed", "mode=keep rejected=3", true), ("", "failed", "mode=keep skipped=3 rejected=0", false),
        ("prefix=a/b", "ok", "mode=keep prefix=a/", false), ("prefix=a/", "ok", "mode=keep prefix=a/b", true),
        ("partitions=1-2", "ok", "mode=keep partitions=1-2", false), ("partitions=1-2", "ok", "mode=keep", false),
        ("partitions=1-2", "ok", "mode=keep partitions=1", true),
        ("partitions=1-2", "ok", "mode=keep partitions=0-3", false),
        ("partitions=1~ab", "ok", "mode=keep partitions=1~ab", false),
        ("partitions=1~ab", "ok", "mode=keep partitions=0-3", true),
    ])
    mutating func `only a complete restore of the same keys clears the note`(
        start: String, outcome: String, end: String, remains: Bool
    ) {
        record("restore", "started", start)
        #expect(isNoted)
        record("restore_end", outcome, end)
        #expect(isNoted == remains)
    }

    @Test mutating func `the typed scope of a restore decides, whatever its target says`() {
        record("restore", "started", "", restore: .init(prefix: "a/", partitions: nil, rejected: false))
        record("restore_end", "ok", "", restore: .init(prefix: "b/", partitions: nil, rejected: false))
        record("restore_end", "ok", "", restore: .init(prefix: "a/", partitions: "1", rejected: false))
        record("restore_end", "failed", "", restore: .init(prefix: "a/", partitions: nil, rejected: true))
        #expect(isNoted)
        record("restore_end", "ok", "prefix=c/", restore: .init(prefix: "a", partitions: nil, rejected: false))
        #expect(!isNoted)
    }

    @Test mutating func `long prefixes are compared as far as they are recorded`() {
        let shared = String(repeating: "p", count: 80)
        func truncated(_ start: String) -> String { (start + shared + shared).prefix(199) + "…" }
        record("restore", "started", truncated("prefix=\(shared)a"))
        record("restore_end", "ok", truncated("mode=keep prefix=\(shared)b"))
        #expect(isNoted)
        record("restore_end", "ok", truncated("mode=keep prefix=\(shared)a"))
        #expect(!isNoted)
    }

    @Test mutating func `another token's restores displace neither the note nor other events`() {
        _ = log.append(.failureDetected, .warning, "worker1 is down", node: "worker1", wall: Self.wall)
        record("restore", "started", "")
        for _ in 0..<1_500 {
            record("restore", "started", "prefix=app/", token: "app")
            record("restore_end", "ok", "mode=keep prefix=app/", token: "app")
        }
        #expect(isNoted && log.events.first?.kind == .failureDetected)
        #expect(RestoreReport.notes(log.events, wall: Self.wall + 8 * 86_400_000).isEmpty)
    }
}
