import KVProtocols
import Testing

@testable import KVClient

@Suite struct SessionLedgerTests {
    private let start = ContinuousClock.now
    private let keys: [Key]

    init() throws { keys = try (0...1_000).map { try Key("k\($0)") } }

    private func values(_ count: Int, bytes: Int = 0) -> [Key: [UInt8]] {
        Dictionary(uniqueKeysWithValues: keys.prefix(count).map { ($0, [UInt8](repeating: 0, count: bytes)) })
    }

    private func ledger(keys count: Int) throws -> SessionLedger {
        var ledger = SessionLedger(ttl: .seconds(9))
        let steps = try ledger.beginPuts(values(count), start).get()
        ledger.finish(steps, steps.map { _ in .held(receipt: "a") }, sentAt: start, start + .seconds(1))
        return ledger
    }

    @Test func `a hung retry loses only its own key, one TTL after its last write was sent`() throws {
        var ledger = try ledger(keys: 2)
        let due = start + .seconds(3)
        #expect(ledger.nextRenewalAt == due)
        let both = ledger.beginRenewals(due)
        ledger.finish(both, [.failed(StoreError(.notApplied, "down")), .held(receipt: "b")], sentAt: due, due)
        let retry = ledger.beginRenewals(start + .seconds(4))
        #expect(retry.map(\.key) == [keys[0]])
        #expect(
            ledger.beginRenewals(start + .seconds(6)).map(\.action) == [.renew(receipt: "a"), .renew(receipt: "b")])
        ledger.finish(retry, [.held(receipt: "c")], sentAt: start + .seconds(4), start + .seconds(9))
        #expect(ledger.lostKeys.map(\.description) == ["k0 was not confirmed in time (down)"])
    }

    @Test(arguments: [StoreError.Kind.outcomeUnknown, .notApplied])
    func `a receipt is adopted only after an unknown outcome`(kind: StoreError.Kind) throws {
        var ledger = try ledger(keys: 1)
        var now = start
        for result: SessionStep.Result in [.failed(StoreError(kind, "")), .held(receipt: "a"), .outdated(receipt: "b")]
        {
            now += .seconds(3)
            ledger.finish(ledger.beginRenewals(now), [result], sentAt: now, now)
        }
        #expect(ledger.beginRenewals(now).map(\.action) == (kind == .notApplied ? [] : [.renew(receipt: "b")]))
        #expect(ledger.lostKeys.map(\.reason) == (kind == .notApplied ? [.replaced] : []))
    }

    /// The response is late, or the write is so slow that the server reports an unknown outcome for each renewal.
    @Test(arguments: [false, true]) func `renewals that exceed their timeout keep the key`(isUnknown: Bool) throws {
        var ledger = try ledger(keys: 1)
        var stored = "a"
        var flights: [(steps: [SessionStep], result: SessionStep.Result, sentAt: ContinuousClock.Instant)] = []
        for tick in 10...600 {
            let now = start + .milliseconds(100 * tick)
            for flight in flights where flight.sentAt + .milliseconds(2_500) == now {
                ledger.finish(flight.steps, [flight.result], sentAt: flight.sentAt, now)
            }
            let steps = ledger.beginRenewals(now)
            guard steps.first?.action == .renew(receipt: stored) else {
                ledger.finish(steps, [.outdated(receipt: stored)], sentAt: now, now)
                continue
            }
            stored = "\(tick)"
            flights.append((steps, isUnknown ? .failed(StoreError(.outcomeUnknown, "")) : .held(receipt: stored), now))
        }
        #expect(ledger.holds(keys[0]) && ledger.lostKeys.isEmpty)
    }

    @Test func `a put with an unknown outcome is reported once after the delete`() throws {
        var ledger = try ledger(keys: 2)
        let steps = try ledger.beginPuts(values(1), start).get()
        ledger.finish(steps, [.failed(StoreError(.outcomeUnknown, ""))], sentAt: start, start)
        #expect(ledger.takeKeysWithStrayPuts(among: [keys[1]]) == [])
        #expect(
            [ledger.takeKeysWithStrayPuts(among: nil), ledger.takeKeysWithStrayPuts(among: nil)] == [[keys[0]], []])
    }

    @Test func `leaving after a put with an unknown outcome covers the earlier record and the new one`() throws {
        var ledger = try ledger(keys: 1)
        let steps = try ledger.beginPuts(values(2, bytes: 1), start).get()
        ledger.finish(steps, steps.map { _ in .failed(StoreError(.outcomeUnknown, "")) }, sentAt: start, start)
        #expect(!ledger.holds(keys[0]) && ledger.nextRenewalAt == nil && ledger.lostKeys.count == 1)
        let rest = ledger.close(start)
        #expect(rest == Set(keys.prefix(2)) && ledger.beginDeletes(rest).map(\.action) == [.delete(receipt: "a")])
        let puts = try #require(ledger.strayPuts[keys[1]])
        let windows = [[0], [1]].map { puts.windows(of: Entry(key: "k1", value: $0, version: .zero, expiresAt: 1)) }
        #expect(windows.map(\.count) == [1, 0])
    }

    @Test func `keys and requests are limited`() throws {
        var ledger = try ledger(keys: 1_000)
        #expect(throws: StoreError.self) { try ledger.beginPuts([keys[1_000]: []], start).get() }
        #expect(try ledger.beginPuts(values(20, bytes: 64 << 10), start).get().count == 7)
    }

    @Test func `generated faults never cause an unreported or falsely reported loss`() throws {
        var reasons: Set<LostKey.Reason> = []
        var adoptions = 0
        for seed: UInt64 in 0..<40 {
            var world = SessionWorld(seed: seed, keys: Array(keys.prefix(4)))
            for _ in 0..<400 {
                try world.step()
                reasons.formUnion(world.ledger.lostKeys.map(\.reason))
            }
            try world.leave()
            adoptions += world.adoptions
        }
        #expect(reasons.count == 3 && adoptions > 0)
    }
}

/// A session, a model of the server, another writer, and a network that delays and loses messages.
private struct SessionWorld {
    private struct Stored {
        let put: Int
        var version: Version
        var renewals = 0
        var expiry: ContinuousClock.Instant

        var receipt: String { "\(put)-\(renewals)" }
    }

    private(set) var ledger = SessionLedger(ttl: .seconds(9))
    private(set) var adoptions = 0
    private let seed: UInt64
    private let keys: [Key]
    private var random: SplitMix64
    private var now = ContinuousClock.now
    private var stored: [Key: Stored] = [:]
    private var puts = 0
    private var writes: UInt64 = 0
    private var conflicts: [Key: Version?] = [:]
    /// The keys that the other writer has changed since the session's last put.
    private var disturbed: Set<Key> = []
    private var flights: [(steps: [SessionStep], results: [SessionStep.Result], sentAt: ContinuousClock.Instant)] = []
    /// Steps that have timed out, and may still reach the server, and how many puts had been applied before them.
    private var strays: [(step: SessionStep, puts: Int)] = []
    /// The number of each key's last acknowledged put.
    private var acknowledged: [Key: Int] = [:]

    init(seed: UInt64, keys: [Key]) {
        self.seed = seed
        self.keys = keys
        random = SplitMix64(seed: seed)
    }

    mutating func step() throws {
        let key = keys[random.below(keys.count)]
        switch random.below(40) as Int {
        case 0..<4: try send(ledger.beginPuts([key: []], conflicts: conflicts, now).get())
        case 39: try send(ledger.beginDeletes([key]))
        case 4:
            stored[key] =
                Bool.random(using: &random) ? nil : Stored(put: -1, version: nextVersion(), expiry: now + .seconds(99))
            disturbed.insert(key)
        case 5..<8: if !strays.isEmpty { try serveLate(strays.remove(at: random.below(strays.count))) }
        case 8..<20: if !flights.isEmpty { try land(random.below(flights.count)) }
        default: now += .milliseconds(random.below(800) as Int)
        }
        stored = stored.filter { $0.value.expiry > now }
        try send(ledger.beginRenewals(now))
        for key in keys where ledger.holds(key) && !disturbed.contains(key) {
            try #require(stored[key] != nil, "seed \(seed): \(key) is held, but absent")
        }
    }

    mutating func leave() throws {
        while !flights.isEmpty { try land(0) }
        let owned = keys.filter { ledger.holds($0) && !disturbed.contains($0) }
        let rest = ledger.close(now)
        // The second round uses adopted receipts.
        for _ in 0..<2 {
            let steps = ledger.beginDeletes(rest)
            let results = steps.map { serve($0) }
            ledger.finish(steps, results, sentAt: now, now)
        }
        try #require(
            owned.allSatisfy { stored[$0] == nil } && !rest.contains(where: ledger.needsDelete), "seed \(seed)")
    }

    private mutating func send(_ steps: [SessionStep]) throws {
        guard !steps.isEmpty else { return }
        let busyKeys = Set(flights.flatMap(\.steps).filter { !$0.isRenewal }.map(\.key))
        try #require(busyKeys.isDisjoint(with: steps.map(\.key)), "seed \(seed)")
        let results = steps.map { step -> SessionStep.Result in
            switch random.below(10) as Int {
            case 0: return .failed(StoreError(.notApplied, "rejected"))
            case 1: _ = serve(step)
            case 2: strays.append((step, puts))
            default: return serve(step)
            }
            return .failed(StoreError(.outcomeUnknown, "no response"))
        }
        flights.append((steps, results, now))
    }

    private mutating func land(_ index: Int) throws {
        let flight = flights.remove(at: index)
        let held = keys.filter(ledger.holds)
        ledger.finish(flight.steps, flight.results, sentAt: flight.sentAt, now)
        for (step, result) in zip(flight.steps, flight.results) {
            guard case .put = step.action else { continue }
            if case .conflict(let version) = result { conflicts[step.key] = .some(version) }
            guard case .held(let receipt, _) = result else { continue }
            conflicts[step.key] = nil
            acknowledged[step.key] = Int(receipt.prefix { $0 != "-" })
        }
        for (step, result) in zip(flight.steps, flight.results) where held.contains(step.key) {
            if ledger.holds(step.key) {
                // A result may be ignored only if the session has written the key since, or is writing it.
                var later = ledger
                let isOvertaken = later.beginDeletes([step.key]).map(\.action) != [step.deletion]
                try #require(isOvertaken || result != .gone && result != .replaced, "seed \(seed)")
                if case .outdated = result { adoptions += 1 }
            } else {
                let loss = try #require(ledger.lostKeys.first { $0.key == step.key.description }, "seed \(seed)")
                try #require(loss.reason == .unconfirmed || disturbed.contains(step.key), "seed \(seed): \(loss)")
            }
        }
    }

    private mutating func nextVersion() -> Version {
        writes += 1
        return Version(ballot: .zero, sequence: writes)
    }

    private mutating func serveLate(_ stray: (step: SessionStep, puts: Int)) throws {
        let (key, before) = (stray.step.key, stored[stray.step.key]?.put)
        let wasDisturbed = disturbed.contains(key)
        _ = serve(stray.step)
        guard case .put = stray.step.action, stored[key]?.put != before else { return }
        let replacesLaterPut = before.map { $0 > stray.puts && $0 == acknowledged[key] } ?? false
        try #require(!replacesLaterPut, "seed \(seed): a late put replaced a later one")
        if wasDisturbed { disturbed.insert(key) }
    }

    private mutating func serve(_ step: SessionStep) -> SessionStep.Result {
        switch step.action {
        case .put(_, let version):
            guard stored[step.key]?.version == version else { return .conflict(stored[step.key]?.version) }
            puts += 1
            let record = Stored(put: puts, version: nextVersion(), expiry: now + ledger.ttl)
            stored[step.key] = record
            disturbed.remove(step.key)
            return .held(receipt: record.receipt, version: record.version)
        case .renew(let receipt), .delete(let receipt):
            guard var record = stored[step.key] else { return .gone }
            guard record.receipt == receipt else {
                return receipt.hasPrefix("\(record.put)-") ? .outdated(receipt: record.receipt) : .replaced
            }
            record.renewals += 1
            record.version = nextVersion()
            record.expiry = now + ledger.ttl
            stored[step.key] = step.action == .delete(receipt: receipt) ? nil : record
            return stored[step.key] == nil ? .deleted : .held(receipt: record.receipt, version: record.version)
        }
    }
}

extension SessionStep {
    /// The delete with the same receipt.
    fileprivate var deletion: Action {
        if case .renew(let receipt) = action { .delete(receipt: receipt) } else { action }
    }
}
