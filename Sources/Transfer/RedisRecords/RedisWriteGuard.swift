import FoundationEssentials
import KVClient
import KVDocuments
import KVProtocols

/// Keeps the CLI's writes from leaking or sharing the page records that hold the elements of a large Redis collection.
/// Its checks send requests only if the written key is named like a Redis key.
package struct RedisWriteGuard: Sendable {
    let context: TransferContext

    package init(context: TransferContext) { self.context = context }

    /// Throws if a write to the key would leak or share pages.
    /// - Parameters:
    ///   - value: the new value. It must not be a large collection's head record (the record that links to the
    ///     collection's pages), because the copy would share those pages with the original.
    ///   - mayDiscardValue: whether the write can replace or delete the current value, or make it expire.
    package func checkWrite(_ key: String, value: [UInt8] = [], mayDiscardValue: Bool = true) async throws {
        guard RedisRecordName(key)?.spacePrefix != nil else { return }
        let copiesLargeCollection: Bool = RedisRecordValue.treeID(ofHead: value) != nil
        guard copiesLargeCollection || mayDiscardValue else { return }
        guard !copiesLargeCollection, try await fetchLargeCollectionHead(key) == nil else {
            throw TransferError(
                .error,
                "cannot write \(ImportReport.quoted(Array(key.utf8))): \(copiesLargeCollection ? "the value" : "it") is a large Redis "
                    + "collection, whose elements are in other records. Use a Redis client. To write only this "
                    + "record anyway, add --internal")
        }
    }

    /// Deletes a collection that has pages, and writes a reclaim task, which makes the database's leader delete those
    /// pages.
    /// - Returns: `false` if the key is not such a collection or its version is not `version`, in which case nothing
    ///   was deleted.
    package func deleteLargeCollection(_ key: String, ifVersion version: String? = nil) async throws -> Bool {
        guard RedisRecordName(key)?.spacePrefix != nil else { return false }
        let deadline: ContinuousClock.Instant = .now + context.requestTimeout
        while let head = try await fetchLargeCollectionHead(key),
            let task = RedisRecordValue.reclaimTask(tree: head.tree, head: key)
        {
            if let version, version != head.version { return false }
            if try await commit(deleting: key, version: head.version, task) { return true }
            guard ContinuousClock.now < deadline else {
                throw TransferError(
                    .error,
                    "cannot delete \(ImportReport.quoted(Array(key.utf8))): Redis clients keep changing it. Use DEL "
                        + "in a Redis client")
            }
        }
        return false
    }

    private func fetchLargeCollectionHead(_ key: String) async throws -> (tree: UInt64, version: String)? {
        do {
            guard let entry = try await context.get(key) else { return nil }
            return entry.bytes.flatMap(RedisRecordValue.treeID).map { ($0, entry.version) }
        } catch let failure as TransferError where ["storage_failed", "damaged"].contains(failure.problemCode) {
            // Allow the write, because overwriting is the only way to replace a record that has no intact replica.
            return nil
        }
    }

    /// Atomically deletes the key and writes the reclaim task. The version comparison is essential: after a concurrent
    /// RENAME, the task would free the pages of the renamed collection.
    private func commit(deleting key: String, version: String, _ task: (key: Key, value: [UInt8])) async throws -> Bool
    {
        let transaction: TransactionDocument = TransactionDocument(
            comparisons: [.init(key: key, version: version)],
            then: [
                .init(op: "delete", key: key),
                .init(
                    op: "put", key: task.key.description, value: Data(task.value).base64EncodedString(),
                    encoding: "base64"),
            ])
        do {
            let response: ServerResponse = try await context.request(
                .post, "/txn", [context.timeoutParameter, ("node", context.node)],
                headers: [("content-type", "application/json"), (RedisRecordName.writeHeader, "true")],
                body: Array(try JSONEncoder().encode(transaction)))
            return try context.decode(TransactionResultDocument.self, from: response).committed
        } catch var failure as TransferError where ["forbidden", "disk_full"].contains(failure.problemCode) {
            failure.message += ". The key is a large Redis collection; use DEL in a Redis client"
            throw failure
        }
    }
}
