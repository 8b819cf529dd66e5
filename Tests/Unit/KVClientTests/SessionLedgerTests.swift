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
        #expect(ledger.beginRenewals(start + .seconds(6)) == [SessionStep(key: keys[1], action: .renew(receipt: "b"))])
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
    /// The keys that the other writer has changed since the session's last put.
    private var disturbed: Set<Key> = []
    private var flights: [(steps: [SessionStep], results: [SessionStep.Result], sentAt: ContinuousClock.Instant)] = []
    /// Steps that have timed out, and may still reach the server.
    private var strays: [SessionStep] = []

    init(seed: UInt64, keys: [Key]) {
        self.seed = seed
        self.keys = keys
        random = SplitMix64(seed: seed)
    }

    mutating func step() throws {
        let key = keys[random.below(keys.count)]
        switch random.below(40) as Int {
        case 0..<3: try send(ledger.beginPuts([key: []], now).get())
        case 3: try send(ledger.beginDeletes([key]))
        case 4:
            stored[key] = Bool.random(using: &random) ? nil : Stored(put: -1, expiry: now + .seconds(99))
            disturbed.insert(key)
        case 5..<8: if let stray = strays.popLast() { _ = serve(stray) }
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
        try #require(Set(flights.flatMap(\.steps).map(\.key)).isDisjoint(with: steps.map(\.key)), "seed \(seed)")
        let results = steps.map { step -> SessionStep.Result in
            switch random.below(10) as Int {
            case 0: return .failed(StoreError(.notApplied, "rejected"))
            case 1: _ = serve(step)
            case 2: if step.action != .put([]) { strays.append(step) }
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
        for (step, result) in zip(flight.steps, flight.results) where held.contains(step.key) {
            if ledger.holds(step.key) {
                try #require(result != .gone && result != .replaced, "seed \(seed)")
                if case .outdated = result { adoptions += 1 }
            } else {
                let loss = try #require(ledger.lostKeys.first { $0.key == step.key.description }, "seed \(seed)")
                try #require(loss.reason == .unconfirmed || disturbed.contains(step.key), "seed \(seed): \(loss)")
            }
        }
    }

    private mutating func serve(_ step: SessionStep) -> SessionStep.Result {
        switch step.action {
        case .put:
            puts += 1
            let record = Stored(put: puts, expiry: now + ledger.ttl)
            stored[step.key] = record
            disturbed.remove(step.key)
            return .held(receipt: record.receipt)
        case .renew(let receipt), .delete(let receipt):
            guard var record = stored[step.key] else { return .gone }
            guard record.receipt == receipt else {
                return receipt.hasPrefix("\(record.put)-") ? .outdated(receipt: record.receipt) : .replaced
            }
            record.renewals += 1
            record.expiry = now + ledger.ttl
            stored[step.key] = step.action == .delete(receipt: receipt) ? nil : record
            return stored[step.key] == nil ? .deleted : .held(receipt: record.receipt)
        }
    }
}
