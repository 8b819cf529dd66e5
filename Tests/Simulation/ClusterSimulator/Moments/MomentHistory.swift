import KVProtocols

/// Checks that each listing and snapshot shows the state of one moment within its own duration.
///
/// It knows nothing of holds. From what clients saw, and when, it computes the times at which each state of a key can
/// have been current. A key is created once, changed by conditional writes, and removed at most once, so its states
/// have a known order, their *stage*.
struct MomentHistory {
    /// A write's value is its ID.
    typealias WriteID = Int

    private struct Write {
        let begun: UInt64
        let stages: [Key: Int]
    }

    /// At some time in `span`, the key had the value of `write`, or none.
    private struct Sighting {
        let write: WriteID?
        let span: ClosedRange<UInt64>
    }

    private struct View {
        let kind: String
        let span: ClosedRange<UInt64>
        let states: [(key: Key, write: WriteID?)]
    }

    private static let (unborn, removed) = (0, Int.max)

    private var writes: [Write] = []
    private var sightings: [Key: [Sighting]] = [:]
    /// The earliest time at which a delete or an expiry can have removed the key.
    private var removals: [Key: UInt64] = [:]
    private var views: [View] = []
    /// The keys that a client has tried to create.
    private(set) var keys: [Key] = []

    /// Registers a write that takes effect only if each key has the value of the given write, or none.
    mutating func beginWrite(replacing previous: [(key: Key, write: WriteID?)], at time: UInt64) -> WriteID {
        let stages = previous.map { key, write in (key, (write.flatMap { writes[$0].stages[key] } ?? Self.unborn) + 1) }
        keys += previous.filter { $0.write == nil }.map(\.key)
        writes.append(Write(begun: time, stages: Dictionary(uniqueKeysWithValues: stages)))
        return writes.count - 1
    }

    mutating func allowRemoval(of key: Key, from time: UInt64) { removals[key] = min(time, removals[key] ?? time) }

    mutating func see(_ key: Key, _ write: WriteID?, during span: ClosedRange<UInt64>) {
        sightings[key, default: []].append(Sighting(write: write, span: span))
    }

    /// Records a listing or snapshot, which has `values` and no other key for which `covers` is true.
    mutating func see(
        _ kind: String, _ values: [Key: WriteID], during span: ClosedRange<UInt64>, covers: (Key) -> Bool
    ) {
        let states = keys.filter(covers).map { (key: $0, write: values[$0]) }
        for (key, write) in states { see(key, write, during: span) }
        views.append(View(kind: kind, span: span, states: states))
    }

    func firstViolation() -> String? {
        let lives = Dictionary(uniqueKeysWithValues: keys.map { ($0, spans(of: $0)) })
        for view in views {
            let name = "the \(view.kind) of \(view.span.lowerBound / 1_000) to \(view.span.upperBound / 1_000) ms"
            if let write = splitTransaction(in: view) { return "\(name) has a part of the transaction \(write)" }
            var moments: [ClosedRange<UInt64>] = [view.span]
            for (key, write) in view.states {
                let spans = lives[key]?[write] ?? []
                let left = moments.flatMap { moment in spans.filter(moment.overlaps).map(moment.clamped) }
                guard !left.isEmpty else {
                    return "\(name) is from no moment: the keys before \(key) fit \(moments) µs, but its value "
                        + "\(write.map(String.init) ?? "(none)") fits \(spans)"
                }
                moments = left
            }
        }
        return nil
    }

    private func splitTransaction(in view: View) -> WriteID? {
        let values = view.states.reduce(into: [Key: WriteID]()) { $0[$1.key] = $1.write }
        return view.states.compactMap(\.write).first { write in
            writes[write].stages.contains { key, stage in
                values[key].flatMap { writes[$0].stages[key] } ?? stage < stage
            }
        }
    }

    /// When each state of the key can have been current. It has no value before its creation, and after its removal.
    private func spans(of key: Key) -> [WriteID?: [ClosedRange<UInt64>]] {
        let all: [Sighting] = sightings[key] ?? []
        let created: UInt64 = all.filter { $0.write != nil }.map(\.span.upperBound).min() ?? .max
        let removal: UInt64 = removals[key] ?? .max
        let staged: [(stage: Int, span: ClosedRange<UInt64>)] = all.compactMap { sighting in
            if let write = sighting.write { return writes[write].stages[key].map { ($0, sighting.span) } }
            if sighting.span.upperBound < removal { return (Self.unborn, sighting.span) }
            return sighting.span.lowerBound > created ? (Self.removed, sighting.span) : nil
        }
        // A state begins after every read of an older one has begun, and ends before anyone has seen a newer one.
        func span(of stage: Int, from begun: UInt64) -> [ClosedRange<UInt64>] {
            let start: UInt64 = staged.filter { $0.stage < stage }.map(\.span.lowerBound).reduce(begun, max)
            let end: UInt64 = staged.filter { $0.stage > stage }.map(\.span.upperBound).reduce(.max, min)
            return start <= end ? [start...end] : []
        }
        var spans = [WriteID?.none: span(of: Self.unborn, from: 0) + span(of: Self.removed, from: removal)]
        for write in Set(all.compactMap(\.write)) {
            spans[write] = writes[write].stages[key].map { span(of: $0, from: writes[write].begun) }
        }
        return spans
    }
}
