import KVProtocols
import Testing

@testable import KVClient

@Suite struct ViewStateTests {
    private func loaded(_ keys: [String]) -> ViewState {
        var state = ViewState(maximumBytes: 300, maximumTombstones: 2)
        state.apply(.reset(position: "0"))
        state.apply(
            page: keys.map { Entry(key: $0, value: [], version: .zero, expiresAt: 1) }, isLast: true, afterReset: 1)
        _ = state.beginStream()
        state.apply(.heartbeat(position: "0", isBehind: false))
        return state
    }

    @Test func `a view that hears nothing is not current, even if its task never runs again`() {
        var state = loaded(["a"])
        let start = ContinuousClock.now
        state.heardAt = start
        let (soon, late) = (start + .seconds(9), start + .seconds(10))
        #expect(state.isCurrent(at: soon) && state.snapshot(at: soon).isCurrent)
        #expect(!state.isCurrent(at: late) && !state.snapshot(at: late).isCurrent)
        #expect(state.snapshot(at: late).count == 1 && state.revision(at: late) != state.revision(at: soon))
        var (prompt, stalled) = (state, state)
        prompt.receive(.heartbeat(position: "1", isBehind: false), soon)
        stalled.receive(.heartbeat(position: "1", isBehind: false), late)
        #expect(prompt.isCurrent(at: late) && !prompt.needsNewStream)
        #expect(!stalled.isCurrent(at: late) && stalled.needsNewStream)
    }

    @Test func `only a new cluster without keys leaves the last state in place`() {
        var state = ViewState(maximumBytes: 300)
        func load(_ keys: [String], at position: String) {
            state.apply(.reset(position: position))
            let page = keys.map { Entry(key: $0, value: [], version: .zero, expiresAt: 1) }
            state.apply(page: page, isLast: true, afterReset: state.resetCount)
            _ = state.beginStream()
            state.apply(.heartbeat(position: position, isBehind: false))
        }
        load(["old"], at: "AQEAAAAAAAAAAA")
        for _ in 0..<2 {
            load([], at: "AQIAAAAAAAAAAA")
            #expect(state.snapshot["old"] != nil && !state.isCurrent && state.lastError?.code == "new_cluster")
        }
        state.apply(.change(.put) { Change(kind: .put, key: "new", value: [], version: .zero) })
        state.apply(.heartbeat(position: nil, isBehind: false))
        #expect(state.snapshot.entries.map(\.key) == ["new"] && state.isCurrent && state.lastError == nil)
        // The same cluster, in the other format of positions.
        load([], at: "AgIAAAAAAAAAAQ")
        #expect(state.snapshot.count == 0 && state.isCurrent)
    }

    @Test func `only rejections without a long pause end a loaded view`() {
        var state = ViewState(maximumBytes: 300, rejectionTimeout: .seconds(100))
        _ = state.beginStream()
        state.apply(.reset(position: "1"))
        state.apply(page: [], isLast: true, afterReset: 1)
        _ = state.beginStream()
        state.apply(.heartbeat(position: "1", isBehind: false))
        let start = ContinuousClock.now
        let failures: [(Int, StoreError.Kind)] = [
            (0, .refused), (50, .refused), (100, .notThisStore), (150, .invalid), (200, .refused), (250, .refused),
        ]
        for (second, kind) in failures {
            state.handleFailure(StoreError(kind, ""), start + .seconds(second))
            #expect(!state.isEnded && state.error == nil && state.lastError?.kind == kind)
        }
        state.handleFailure(StoreError(.refused, ""), start + .seconds(300))
        #expect(state.isEnded && state.error?.kind == .refused)
    }

    @Test func `view keys are compared bytewise, outlive their expiry time, and are limited in number`() {
        #expect(loaded(["\u{E9}", "e\u{301}"]).snapshot.count == 2)
        let state = loaded(["a", "b", "c"])
        #expect(state.isEnded && !state.isLoaded && state.error?.code == "view_too_large")
    }

    @Test(arguments: [false, true])
    func `tracked deletions are dropped at a stream position, or else force a new listing`(hasPositions: Bool) {
        var state = loaded(["kept"])
        for key in ["a", "b", "c"] {
            state.apply(.change(.delete) { Change(kind: .delete, key: key, version: .zero) })
            state.apply(.heartbeat(position: hasPositions ? key : nil, isBehind: false))
        }
        #expect(state.isCurrent == hasPositions && state.needsNewStream != hasPositions)
        #expect(state.position == (hasPositions ? "c" : nil) && state.snapshot.count == 1)
    }

    @Test func `a repeated put does not revive a key, even if the server never reports being behind`() {
        var state = loaded(["a"])
        state.apply(.change(.delete) { Change(kind: .delete, key: "a", version: Version(ballot: .zero, sequence: 1)) })
        state.endStream()
        _ = state.beginStream()
        state.apply(.heartbeat(position: "0", isBehind: false))
        state.apply(.change(.put) { Change(kind: .put, key: "a", version: .zero) })
        #expect(state.snapshot["a"] == nil)
    }

    @Test func `under generated faults, a view only moves forward through whole transactions`() throws {
        for seed: UInt64 in 0..<60 {
            var world = ViewWorld(seed: seed)
            for _ in 0..<400 { try world.step(isQuiet: false) }
            for _ in 0..<2_000 where !world.hasConverged { try world.step(isQuiet: true) }
            #expect(world.hasConverged, "seed \(seed)")
        }
    }
}

/// A partition's history, a stream that lags, breaks and resets, and a listing that reads one key at a time.
private struct ViewWorld {
    private static let keys = ["a", "b", "c", "d"]

    private let seed: UInt64
    private var random: SplitMix64
    private var view = ViewState(maximumBytes: 1 << 20)
    private var transactions: [[Change]] = []
    /// The keys after each number of transactions.
    private var states: [[String: Version]] = [[:]]
    private var shown = 0
    private var wire: [WatchItem] = []
    private var sent = 0
    /// The number of transactions when the stream was opened. It is behind until it has sent them.
    private var openedAt = 0
    private var listing = (reset: 0, next: 0)

    init(seed: UInt64) {
        self.seed = seed
        random = SplitMix64(seed: seed)
        connect()
    }

    var hasConverged: Bool { view.isCurrent && visible == states.last }

    private var visible: [String: Version] {
        Dictionary(uniqueKeysWithValues: view.snapshot.entries.map { ($0.key, $0.version) })
    }

    mutating func step(isQuiet: Bool) throws {
        let before = (keys: visible, revision: view.revision(at: .now))
        switch random.below(isQuiet ? 85 : 100) as Int {
        case 0..<45: if !wire.isEmpty { view.apply(wire.removeFirst()) }
        case 45..<65 where sent < transactions.count:
            wire += transactions[sent].map { change in .change(change.kind) { change } }
            sent += 1
        case 45..<65: break
        case 65..<72: wire.append(.heartbeat(position: String(sent), isBehind: sent < openedAt))
        case 72..<85: list()
        case 85..<96: write()
        case 96..<99: connect()
        default: reset()
        }
        if view.needsNewStream, random.below(20) as Int == 0 { connect() }
        let keys = visible
        guard keys != before.keys else { return }
        try #require(view.revision(at: .now) != before.revision, "seed \(seed): readers were not woken")
        shown = try #require(states[shown...].firstIndex(of: keys), "seed \(seed): an older or a torn state")
    }

    private mutating func write() {
        let version = Version(ballot: .zero, sequence: UInt64(states.count))
        let keys = Self.keys.shuffled(using: &random).prefix(1 + random.below(3))
        let changes = keys.map {
            Change(
                kind: Bool.random(using: &random) ? .put : .delete, key: $0, version: version, isLast: $0 == keys.last)
        }
        states.append(changes.reduce(into: states[transactions.count]) { $0[$1.key] = $1.kind == .put ? version : nil })
        transactions.append(changes)
    }

    /// The first page after a reset belongs to the previous listing.
    private mutating func list() {
        if listing.next < Self.keys.count {
            let key = Self.keys[listing.next]
            let page = states[transactions.count][key].map { [Entry(key: key, value: [], version: $0)] } ?? []
            view.apply(page: page, isLast: key == Self.keys.last, afterReset: listing.reset)
        }
        listing = (view.resetCount, listing.reset == view.resetCount ? listing.next + 1 : 0)
    }

    private mutating func connect() {
        view.endStream()
        #expect(!view.isCurrent, "seed \(seed)")
        wire = []
        openedAt = transactions.count
        if let position = view.beginStream().flatMap({ Int($0) }) { sent = position } else { reset() }
    }

    private mutating func reset() {
        sent = transactions.count
        wire.append(.reset(position: String(sent)))
    }
}
