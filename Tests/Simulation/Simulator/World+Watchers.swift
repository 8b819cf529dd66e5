import KVProtocols
import KVReplication

/// Watches the partition by polling the current leader for changes.
struct Watcher {
    /// The fraction of events after which it polls.
    let eagerness: Double
    /// The version up to which the watcher has received every change.
    var position: Version?
    /// The version since which it has received every change: where it started, or where it last missed some.
    var since: Version?
    var reported: [Key: Record] = [:]
    /// All changes of each key that the watcher has received, in order.
    var story: [Key: [Record]] = [:]
}

/// Checks the guarantees of watches: only chosen records are reported, in order, and none is omitted, not even one that
/// was replaced a moment later. It has its own random generator, so that watchers do not change the run.
extension World {
    static let watchers = [Watcher(eagerness: 0.05), Watcher(eagerness: 0.002)]

    func letThemWatch() {
        for index in watchers.indices where watchChance.chance(watchers[index].eagerness) {
            let leaders = profile.nodes.filter {
                let node = node($0)
                return node.isLeading && !node.isFailed && node.pausedUntil <= now
            }
            guard !leaders.isEmpty else { continue }
            ask(watchChance.pick(leaders), for: index, limit: watchChance.chance(0.2) ? 1 : 100)
        }
    }

    /// Returns whether the watcher has received all changes.
    @discardableResult
    private func ask(_ leader: NodeID, for index: Int, limit: Int) -> Bool {
        let node = node(leader)
        guard let process = node.process else { return false }
        let position = watchers[index].position
        switch process.changes(after: position, limit: limit, now: node.clock(now), store: node.turn.store) {
        case .reported(let changes, let upTo):
            note(
                "watcher \(index) hears \(changes.count) changes after \(Self.text(position)) up to \(upTo) from \(leader)"
            )
            if position == nil { watchers[index].since = upTo }
            take(changes, upTo: upTo, from: leader, for: index)
            return changes.count < limit
        case .lost(let upTo):
            note("watcher \(index) has lost what was after \(Self.text(position)); it goes on from \(upTo)")
            report.metrics.lostChanges += 1
            watchers[index].position = upTo
            watchers[index].since = upTo
            watchers[index].reported = [:]
            watchers[index].story = [:]
            return true
        case .notYet, .notLeading:
            return false
        }
    }

    private func take(_ changes: [ChosenChange], upTo: Version, from leader: NodeID, for index: Int) {
        var last = watchers[index].position ?? .zero
        checkTogether(changes, from: leader)
        for change in changes {
            report.metrics.changes += 1
            let version = change.record.version
            if version <= last || version > upTo {
                violation(.watching, "\(leader) told of \(change.key) @\(version) after \(last), up to \(upTo)")
            }
            last = version
            watchers[index].reported[change.key] = change.record
            watchers[index].story[change.key, default: []].append(change.record)
            let store = node(leader).turn.store
            if !change.record.isTombstone, store.record(of: change.key).value?.version == version {
                checkDurable(version, change.key, leader: leader, store.state)
            }
        }
        if let position = watchers[index].position, upTo < position {
            violation(.watching, "\(leader) went back from \(position) to \(upTo)")
        }
        watchers[index].position = upTo
    }

    /// Checks that the changes of each transaction arrive together in one response, starting with its first change.
    private func checkTogether(_ changes: [ChosenChange], from leader: NodeID) {
        var parts: [Version: [Version]] = [:]
        for change in changes {
            if let transaction = change.transaction { parts[transaction, default: []].append(change.record.version) }
        }
        for (transaction, versions) in parts {
            let wanted = versions.indices.map {
                Version(ballot: transaction.ballot, sequence: transaction.sequence + UInt64($0))
            }
            if versions != wanted || toldTransactions[transaction].map({ $0 != versions.count }) ?? false {
                violation(.watching, "\(leader) told of \(versions) of the transaction \(transaction)")
            }
            toldTransactions[transaction] = versions.count
        }
    }

    private static func text(_ version: Version?) -> String { version?.description ?? "none" }

    /// Checks that a continuous watcher knows the current content, once faults have ended and all calls have responses.
    func compareWatchers(with leader: NodeID) {
        let store = node(leader).turn.store
        for index in watchers.indices {
            var asked = 0
            while !ask(leader, for: index, limit: 100) {
                asked += 1
                guard asked < 1_000 else { return violation(.watching, "watcher \(index) is not answered in calm") }
            }
            guard let since = watchers[index].since else { continue }
            compareStory(index, since: since)
            for key in profile.keys {
                let held = store.record(of: key).value
                let reported = watchers[index].reported[key]
                let isMissed =
                    held.map { $0.version > since && $0.version != reported?.version }
                    ?? (reported?.isTombstone == false)
                guard isMissed else { continue }
                violation(
                    .watching,
                    "watcher \(index), which has heard everything since \(since), was last told of \(key) "
                        + "@\(Self.text(reported?.version)); it is @\(Self.text(held?.version)) now")
            }
        }
    }

    /// Checks that every acknowledged write was reported, under its own version or under the version with which a later
    /// leader restamped it. Reported changes must also have taken effect: to clients, each is a read at some time.
    private func compareStory(_ index: Int, since: Version) {
        for call in calls {
            guard case .written(let version, _, _, let number) = call.outcome, version > since,
                let key = call.operation.key
            else { continue }
            var value: [UInt8]? = number.map { Array(String($0).utf8) }
            if case .put(_, let put, _, _) = call.operation { value = put }
            let isHeard = (watchers[index].story[key] ?? []).contains { heard in
                heard.version == version || heard.version > version && heard.value == value
            }
            guard !isHeard else { continue }
            violation(
                .watching,
                "watcher \(index), which has heard everything since \(since), never heard of #\(call.id), which wrote \(key) "
                    + "@\(version)")
        }
        for (key, story) in watchers[index].story.sorted(by: { $0.key < $1.key }) {
            for record in story where !record.isTombstone {
                var call = Call(id: UInt64(calls.count + 1), operation: .get(key), wallTime: 0, invoked: 0)
                call.returned = now
                call.outcome = .value(record)
                calls.append(call)
            }
        }
    }
}
