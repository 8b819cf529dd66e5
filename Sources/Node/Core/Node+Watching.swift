import KVProtocols
import KVReplication
import KVSystem
import KVPeers

extension Node {
    private static let retryMilliseconds = 50
    /// How long to search for the checkpoint (a saved cursor) that a resumed watch refers to, while some nodes do not
    /// respond.
    private static let checkpointLookupMilliseconds: UInt64 = 1_500

    public func watch(_ request: WatchRequest, tell: (WatchReport) async throws -> Void) async throws {
        guard let cluster = await core.perform({ $0.cluster.identity.cluster }) else {
            throw StorageError(.closed, "this node has not joined a cluster yet, or is stopping")
        }
        let scope = WatchScope(prefix: request.prefix, isExactKey: request.key != nil, includesValues: request.values)
        var position = WatchCursor(cluster: cluster, partitions: settings.partitions)
        if let resumeCursor = request.after, resumeCursor.cluster == cluster,
            resumeCursor.versions.count == settings.partitions,
            let expandedCursor = await expandCursor(resumeCursor)
        {
            let watchedPartitions: Range<Int> = scope.partitions(outOf: settings.partitions)
            position.versions[watchedPartitions] = expandedCursor.versions[watchedPartitions]
        }
        let id: Int = watchInbox.join(scope, from: position, fastPath: request.fastPath)
        defer { watchInbox.leave(id) }
        try await withTaskCancellationHandler {
            while let delivery = await watchInbox.next(for: id) { try await Self.report(delivery, to: tell) }
        } onCancel: {
            watchInbox.leave(id)
        }
        try Task.checkCancellation()
    }

    private static func report(_ delivery: WatchDelivery, to tell: (WatchReport) async throws -> Void) async throws {
        // Keep the batches alive, so that they count against the node's memory limit until the client has received
        // them.
        defer { withExtendedLifetime(delivery) {} }
        // Each report ends with a position, whose cost grows with the number of partitions.
        let targetBytes: Int = min(max(32 << 10, 256 * delivery.start.versions.count), 256 << 10)
        for report in delivery.reports(targetBytes: targetBytes) { try await tell(report) }
    }

    public func save(checkpoint: WatchCursor, as id: UInt64) {
        let bytes = checkpoint.bytes
        core.enqueue(.perform { $0?.peerRequests.saveCheckpoint(bytes, as: id) })
    }

    /// Returns the full cursor for a cursor that may refer to a checkpoint (a saved cursor), by fetching the checkpoint
    /// from this node or a peer. Returns `nil` if no node has the checkpoint, which resets the watch.
    private func expandCursor(_ cursor: WatchCursor) async -> WatchCursor? {
        guard let id = cursor.checkpoint else { return cursor }
        guard let coreStatus = await core.report(),
            let me = coreStatus.identity?.node
        else { return nil }
        let deadline = Clocks.monotonicMilliseconds() + Self.checkpointLookupMilliseconds
        let find = { @Sendable [core] (node: NodeID) async -> WatchCursor? in
            // A node that has just started may not have its links yet.
            repeat {
                if case .cursor(let bytes)? = await core.sendRequest(node, .cursor(checkpoint: id), deadline: deadline)
                {
                    return WatchCursor(bytes: bytes).flatMap { cursor.fillingMissingVersions(from: $0) }
                }
                do { try await Task.sleep(for: .milliseconds(Self.retryMilliseconds)) } catch { return nil }
            } while Clocks.monotonicMilliseconds() < deadline
            return nil
        }
        if let fullCursor = await find(me) { return fullCursor }
        return await withTaskGroup(of: WatchCursor?.self) { tasks -> WatchCursor? in
            defer { tasks.cancelAll() }
            for peer in coreStatus.map?.nodes ?? [] where peer.id != me { tasks.addTask { await find(peer.id) } }
            for await case let fullCursor? in tasks { return fullCursor }
            return nil
        }
    }
}
