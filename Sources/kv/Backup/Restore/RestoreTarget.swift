import KVClient
import KVDocuments
import KVProtocols
import KVServer
import KVSnapshot

/// The cluster that a snapshot is restored into.
struct RestoreTarget: Sendable {
    /// A key that exists in the target, with its current version.
    struct StoredEntry: Sendable {
        let entry: ImportEntry
        let version: KVProtocols.Version
    }

    /// A key that exists in the target and is to be deleted. Only a hash of its value is kept in memory.
    struct KeyToDelete: Sendable {
        let key: Key
        let version: KVProtocols.Version
        let valueHash: Int
        let expiresAt: UInt64
        let redisRole: RedisRecord.Role?

        init(_ stored: StoredEntry) {
            redisRole = RedisRecord(stored.entry)?.role
            key = stored.entry.key
            version = stored.version
            valueHash = SnapshotIndex.hash(stored.entry.value)
            expiresAt = stored.entry.expiresAt
        }
    }

    private static let concurrency: Int = 32

    let client: CommandClient
    let store: StoreClient
    let clusterName: String
    let backupSupport: BackupSupport
    let temporaryDirectory: String
    let options: TargetOptions

    init(_ options: TargetOptions, temporaryDirectory: String) async throws {
        self.options = options
        self.temporaryDirectory = temporaryDirectory
        client = options.client(writesInternalRecords: true)
        // Send one request without retries first, so that a wrong address does not look like a temporarily busy
        // cluster.
        clusterName = try await client.fetchDocument("/health", as: ClusterNameDocument.self).cluster
        backupSupport = try await BackupSupport.fetch(from: client)
        store = try await client.makeStoreClient()
    }

    /// Visits the keys with a prefix. Uses the binary backup pages, because JSON can make a value six times as long.
    func scan(_ prefix: [UInt8], _ visit: (StoredEntry) -> Void) async throws {
        let text = String(decoding: prefix, as: UTF8.self)
        let retry = Retry(for: .seconds(60))
        do {
            let download = PartitionDownload(
                client: client, target: options, prefix: text.isEmpty ? nil : text,
                temporaryDirectory: temporaryDirectory, retry: retry, reportsRestarts: false)
            for partition in Slot.partitions(matching: prefix, of: backupSupport.partitions) {
                let pages: PageSpool = try await download.fetch(partition) { _ in }.pages
                try pages.replay { page in
                    let now: UInt64 = WallClock.milliseconds()
                    for saved in try BackupPage(page).records() where saved.isLive(at: now) {
                        visit(StoredEntry(entry: ImportEntry(saved), version: saved.record.version))
                    }
                }
            }
        } catch let failure as CommandFailure {
            throw CommandFailure(
                failure.code,
                "cannot read the cluster to compare it with the snapshot: \(failure.message). Fix that, and run the same "
                    + "command again")
        }
    }

    /// Repeats a conditional operation on a key after temporary failures.
    func retrying<Response>(_ key: Key, _ attempt: () async throws -> Response) async throws -> Response {
        try await WritePurpose.restoring.runWithRetries(key: key, Retry(for: WritePurpose.restoring.retryTimeout)) {
            do { return try await attempt() } catch let error as StoreError { throw CommandFailure(error) }
        }
    }

    /// Deletes a key, unless it has been written since it was listed.
    /// - Returns: `false` if the key was kept because of such a write.
    func delete(_ stored: KeyToDelete) async throws -> Bool {
        let key: String = stored.key.description
        var version: KVProtocols.Version = stored.version
        return try await retrying(stored.key) {
            do throws(StoreError) {
                try await store.delete(key, ifVersion: version)
                return true
            } catch {
                guard error.kind == .conflict else { throw error }
            }
            guard let current = try await store.get(key) else { return true }
            guard SnapshotIndex.hash(current.value) == stored.valueHash, current.expiresAt ?? 0 == stored.expiresAt
            else {
                return false
            }
            // A failover can change the version without a write.
            version = current.version
            throw CommandFailure(.preconditionFailed, "another client keeps changing it", isTransient: true)
        }
    }

    /// Sends a put that passes through the cluster's checks, but never writes, because its version condition cannot be
    /// met.
    /// - Throws: the reason why a real put would fail.
    private func probeWrite(_ key: String, length: Int = 1) async throws(StoreError) {
        let impossible = KVProtocols.Version(ballot: Ballot(counter: .max, node: NodeID(1)), sequence: .max)
        func send(through store: StoreClient) async throws(StoreError) {
            do { try await store.put(key, [UInt8](repeating: 0, count: length), .ifVersion(impossible)) } catch {
                guard error.kind == .conflict else { throw error }
            }
        }
        // Try a short timeout first, because `StoreClient` keeps retrying until its timeout if the node's disk is full.
        // After another transient failure, try again with the normal timeout, which a slow link may need.
        do { try await send(through: store.withTimeout(min(store.timeout, .seconds(1)))) } catch {
            guard CommandFailure(error).isTransient, !CommandFailure(error).isDiskFull else { throw error }
            try await send(through: store)
        }
    }

    /// Returns the error if the partition rejects writes for lack of space; `nil` if writes succeed or fail for another
    /// reason.
    func diskFullError(in partition: Int) async -> CommandFailure? {
        let keys = (0..<1_000_000).lazy.map { Key(unchecked: Array("\($0)".utf8)) }
        let count: Int = backupSupport.partitions
        guard let key = keys.first(where: { $0.partition(of: count).rawValue == partition }) else { return nil }
        do throws(StoreError) {
            try await probeWrite(key.description)
            return nil
        } catch {
            return CommandFailure(error).isDiskFull ? CommandFailure(error) : nil
        }
    }

    /// Throws if the key's partition keeps rejecting values for lack of space.
    func requireSpace(inPartitionOf key: Key) async throws {
        try await retrying(key) { try await probeWrite("\(key)/probe") }
    }

    /// Returns the reason why the cluster rejects a value of this size, or `nil` if it accepts the size.
    func rejectionReason(forValueSize size: SnapshotSurvey.ValueSize) async throws -> String? {
        try await retrying(size.key) {
            do throws(StoreError) {
                try await probeWrite(size.key.description, length: size.length)
            } catch {
                if error.kind == .invalid { return error.message }
                // Ignore a lack of permission, because a dry run does not need write permission. Ignore a full disk
                // too, because a node checks the value's size before its free space.
                guard error.kind == .refused || CommandFailure(error).isDiskFull else { throw error }
            }
            return nil
        }
    }

    /// Runs a request for each item, several at a time. The results have the order of the items.
    static func mapConcurrently<Item: Sendable, Response: Sendable>(
        _ items: [Item], _ request: @escaping @Sendable (Item) async throws -> Response
    ) async throws -> [Response] {
        var responses: [Response] = []
        try await forEachConcurrently(items, request) { responses.append($1) }
        return responses
    }

    /// Runs a request for each item, several at a time, and then passes the results to `done` in the order of the
    /// items. After an error, the requests in flight still finish and their results reach `done`, so that counts stay
    /// accurate.
    static func forEachConcurrently<Item: Sendable, Response: Sendable>(
        _ items: [Item], _ request: @escaping @Sendable (Item) async throws -> Response, done: (Item, Response) -> Void
    ) async throws {
        var responses: [(Int, Response)] = []
        var failure: (any Error)?
        await withThrowingTaskGroup(of: (Int, Response).self) { group in
            var remainingItems = items.enumerated().makeIterator()
            for _ in 0..<concurrency {
                if let (index, item) = remainingItems.next() { group.addTask { (index, try await request(item)) } }
            }
            while let result = await group.nextResult() {
                switch result {
                case .success(let response): responses.append(response)
                case .failure(let error): failure = failure ?? error
                }
                guard failure == nil, let (index, item) = remainingItems.next() else { continue }
                group.addTask { (index, try await request(item)) }
            }
        }
        for (index, response) in responses.sorted(by: { $0.0 < $1.0 }) { done(items[index], response) }
        if let failure { throw failure }
    }
}
