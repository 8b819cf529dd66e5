import KVProtocols
import KVReplication
import KVSystem
import KVTransport

extension Node {
    /// How long a leader holds a question while there are no changes to report.
    private static let waitMilliseconds: UInt64 = 2_000
    /// The additional time for the answer to arrive, before the leader counts as silent.
    private static let graceMilliseconds: UInt64 = 500
    /// The retry interval while a partition has no leader.
    private static let retryMilliseconds = 50
    /// The longest time in which the listener hears nothing from this node.
    private static let pauseMilliseconds = 500
    /// A new listener is told after this long at the latest that it may list the existing keys, and again once the
    /// remaining partitions are watched.
    private static let resetDelayMilliseconds: UInt64 = 1_000
    /// How long to look for the checkpoint of a short ID while some nodes do not respond.
    private static let lookupMilliseconds: UInt64 = 1_500

    public func watch(_ request: WatchRequest, tell: (WatchNews) async throws -> Void) async throws {
        guard let report = await core.report(), let cluster = report.identity?.cluster else {
            throw StorageError(.closed, "this node has not joined a cluster yet, or is stopping")
        }
        var request = request
        if let after = request.after, after.cluster == cluster { request.after = await complete(after, report) }
        var watching = Watching(request, cluster: cluster, partitions: settings.partitions)
        var unfollowed = UnfollowedPartitions()
        try await withThrowingTaskGroup(of: Heard.self) { tasks in
            defer { tasks.cancelAll() }
            tasks.addTask { try await Self.rest(Self.pauseMilliseconds, then: .pause) }
            await ask(about: Array(watching.followed), watching, &tasks)
            while let heard = try await tasks.next() {
                try Task.checkCancellation()
                var news = WatchNews(cursor: watching.cursor)
                switch heard {
                case .pause:
                    if watchdog.blockedReport != nil { return }
                    if await lacksLink(toReplicaOf: unfollowed.overdue(now: Clocks.monotonicMilliseconds())) { return }
                    tasks.addTask { try await Self.rest(Self.pauseMilliseconds, then: .pause) }
                case .retry(let partitions):
                    unfollowed.failed(partitions, now: Clocks.monotonicMilliseconds())
                    await ask(about: partitions, isRetry: true, watching, &tasks)
                case .answer(let node, let asked, .changes(let entries, let reached, let lost, let unable)?):
                    watching.take(reached, lost: lost, unable: unable)
                    unfollowed.followed(asked, except: unable)
                    news.changes = watching.request.key.map { key in entries.filter { $0.key == key } } ?? entries
                    if unable.isEmpty {
                        ask(node, about: asked, watching, &tasks)
                    } else {
                        core.put(.distrust(node, unable))
                        let others = Set(unable.map { Int($0.rawValue) })
                        ask(node, about: asked.filter { !others.contains($0) }, watching, &tasks)
                        tasks.addTask { try await Self.rest(Self.retryMilliseconds, then: .retry(others.sorted())) }
                    }
                case .answer(let node, let asked, _):
                    core.put(.distrust(node, asked.map { PartitionID(UInt16($0)) }))
                    tasks.addTask { try await Self.rest(Self.retryMilliseconds, then: .retry(asked)) }
                }
                news.isReset = watching.takeReset(
                    now: Clocks.monotonicMilliseconds(), delay: Self.resetDelayMilliseconds)
                news.cursor = watching.told
                try await tell(news)
            }
        }
    }

    public func save(checkpoint: WatchCursor, as id: UInt64) {
        let bytes = checkpoint.bytes
        core.put(.perform { $0?.requests.share(bytes, as: id) })
    }

    /// Fetches the checkpoint that the cursor refers to, if any. `nil` if no node has it, which causes a reset.
    private func complete(_ cursor: WatchCursor, _ report: CoreReport) async -> WatchCursor? {
        guard let id = cursor.checkpoint else { return cursor }
        guard level >= ClusterLevel.watchContinuity, let me = report.identity?.node else { return nil }
        let deadline = Clocks.monotonicMilliseconds() + Self.lookupMilliseconds
        let find = { @Sendable [core] (node: NodeID) async -> WatchCursor? in
            // A node that has just started may not have its links yet.
            repeat {
                if case .cursor(let bytes)? = await core.ask(node, .cursor(checkpoint: id), deadline: deadline) {
                    return WatchCursor(bytes: bytes).flatMap { cursor.completed(from: $0) }
                }
                do { try await Task.sleep(for: .milliseconds(Self.retryMilliseconds)) } catch { return nil }
            } while Clocks.monotonicMilliseconds() < deadline
            return nil
        }
        if let full = await find(me) { return full }
        return await withTaskGroup(of: WatchCursor?.self) { tasks -> WatchCursor? in
            defer { tasks.cancelAll() }
            for peer in report.map?.nodes ?? [] where peer.id != me { tasks.addTask { await find(peer.id) } }
            for await case let full? in tasks { return full }
            return nil
        }
    }

    /// Whether one of these partitions may have a leader that other nodes can reach and this node cannot.
    private func lacksLink(toReplicaOf partitions: [Int]) async -> Bool {
        guard !partitions.isEmpty, let report = await core.report(), let map = report.map else { return false }
        return partitions.contains { partition in
            map.partitions[partition].everyone.contains {
                $0 != report.identity?.node && !report.connected.contains($0)
            }
        }
    }

    /// The result of one of a listener's tasks.
    private enum Heard: Sendable {
        case pause
        case retry([Int])
        case answer(NodeID, [Int], PeerReply?)
    }

    private static func rest(_ milliseconds: Int, then heard: Heard) async throws -> Heard {
        try await Task.sleep(for: .milliseconds(milliseconds))
        return heard
    }

    /// Asks the leaders of these partitions for changes.
    private func ask(
        about partitions: [Int], isRetry: Bool = false, _ watching: Watching,
        _ tasks: inout ThrowingTaskGroup<Heard, any Error>
    ) async {
        let (led, leaderless) = await groupByLeader(partitions.map { PartitionID(UInt16($0)) })
        for (node, partitions) in led {
            ask(node, about: partitions.map { Int($0.rawValue) }, isRetry: isRetry, watching, &tasks)
        }
        if !leaderless.isEmpty {
            let rest = leaderless.map { Int($0.rawValue) }
            tasks.addTask { try await Self.rest(Self.retryMilliseconds, then: .retry(rest)) }
        }
    }

    private func ask(
        _ node: NodeID, about partitions: [Int], isRetry: Bool = false, _ watching: Watching,
        _ tasks: inout ThrowingTaskGroup<Heard, any Error>
    ) {
        guard !partitions.isEmpty else { return }
        let watched = partitions.map {
            WatchedPartition(partition: PartitionID(UInt16($0)), version: watching.cursor.versions[$0])
        }
        // A retry gets an early response even without changes, which confirms that the partition is followed again.
        let question = PeerRequest.watch(
            watched, prefix: watching.request.prefix, values: watching.request.values,
            waitMilliseconds: isRetry ? UInt32(Self.retryMilliseconds) : UInt32(Self.waitMilliseconds))
        tasks.addTask { [core] in
            let deadline = Clocks.monotonicMilliseconds() + Self.waitMilliseconds + Self.graceMilliseconds
            // A stream, unlike `core.ask`, ends on cancellation, so a closed watch does not wait for its last poll.
            let (replies, reply) = AsyncStream.makeStream(of: PeerReply?.self)
            if !core.put(.ask(node, question, deadline: deadline) { reply.yield($0) }) { reply.finish() }
            var iterator = replies.makeAsyncIterator()
            return .answer(node, partitions, await iterator.next() ?? nil)
        }
    }
}

/// One listener, and how far it has been told of changes.
private struct Watching {
    let request: WatchRequest
    /// The partitions that can hold the watched keys. The cursor has no version for the others.
    let followed: Range<Int>
    /// The position up to which leaders were asked.
    private(set) var cursor: WatchCursor
    /// Since when the listener must be told that changes may be missing, and the position up to which it had heard all
    /// of them.
    private var incomplete: (since: UInt64, cursor: WatchCursor)?

    /// Where the listener can resume: never past missing changes that it has not been told about.
    var told: WatchCursor { incomplete?.cursor ?? cursor }

    init(_ request: WatchRequest, cluster: UInt64, partitions: Int) {
        self.request = request
        let only = request.key.map { Int($0.partition(of: partitions).rawValue) }
        followed = only.map { $0..<$0 + 1 } ?? 0..<partitions
        cursor = WatchCursor(cluster: cluster, partitions: partitions)
        if let after = request.after, after.cluster == cluster, after.versions.count == partitions {
            cursor.versions[followed] = after.versions[followed]
        }
    }

    mutating func take(_ reached: [WatchedPartition], lost: [PartitionID], unable: [PartitionID]) {
        if !lost.isEmpty { noteGap() }
        for watched in reached where Int(watched.partition.rawValue) < cursor.versions.count {
            let index = Int(watched.partition.rawValue)
            if cursor.versions[index] == nil, watched.version != nil { noteGap() }
            cursor.versions[index] = watched.version ?? cursor.versions[index]
        }
    }

    private mutating func noteGap() {
        if incomplete == nil { incomplete = (Clocks.monotonicMilliseconds(), cursor) }
    }

    /// Whether the listener is to list everything again. That waits, within limits, until all partitions are watched,
    /// so that it lists only once.
    mutating func takeReset(now: UInt64, delay: UInt64) -> Bool {
        guard let since = incomplete?.since, !cursor.versions[followed].contains(nil) || now >= since + delay else {
            return false
        }
        incomplete = nil
        return true
    }
}
