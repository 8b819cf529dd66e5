import KVClient
import KVProtocols
import KVSnapshot

/// The cluster that a snapshot is restored into.
package struct RestoreTarget: Sendable {
    /// A key that exists in the target, with its current version.
    struct StoredEntry: Sendable {
        let entry: ImportEntry
        let version: KVProtocols.Version
    }

    private static let concurrency: Int = 32
    private static let concurrentDownloads: Int = 4

    let context: TransferContext
    /// Sends each request to its key's leader.
    let store: StoreClient
    let clusterName: String
    let clusterID: String?
    let backupSupport: BackupSupport
    let temporaryDirectory: String

    init(_ context: TransferContext, temporaryDirectory: String) async throws {
        let context: TransferContext = context.replacingStore(with: context.store.writingInternalRecords())
        self.context = context
        self.temporaryDirectory = temporaryDirectory
        // Send one request without retries first, so that a wrong address does not look like a temporarily busy
        // cluster.
        let health: ServerHealth = try await context.fetch("/health", as: ServerHealth.self)
        (clusterName, clusterID) = (health.cluster, health.clusterID)
        backupSupport = try await BackupSupport.fetch(from: context)
        try await context.readClusterTime()
        store = try await context.store.discoveringNodes()
    }

    /// Visits the keys with a prefix, partition by partition. Waits about a minute for an unavailable partition.
    /// - Parameter isOptional: whether to skip a partition that has a quorum but cannot be scanned, as with a key that
    ///   has no intact replica.
    /// - Returns: the skipped partitions.
    func scan(
        _ prefix: [UInt8], in partitions: [Int], isOptional: @escaping @Sendable (Int) -> Bool,
        _ visit: (StoredEntry) -> Void
    ) async throws -> Set<Int> {
        defer { context.endProgress() }
        var (remaining, width, count, skipped): (ArraySlice<Int>, Int, UInt64, Set<Int>) = (partitions[...], 1, 0, [])
        while !remaining.isEmpty {
            let (group, start): ([Int], ContinuousClock.Instant) = (Array(remaining.prefix(width)), .now)
            remaining = remaining.dropFirst(width)
            let spools: [PageSpool?] = try await Self.mapConcurrently(group) { [count] partition in
                try await download(prefix, in: partition, isOptional: isOptional(partition)) {
                    if partition == group.first { context.progress(.comparing, count &+ $0) }
                }
            }
            // On a slow link, concurrent pages would time out.
            let bytes: Int = spools.reduce(0) { $0 + ($1?.byteCount ?? 0) }
            width = start.duration(to: .now) < .milliseconds(250) * (1 + bytes >> 20) ? Self.concurrentDownloads : 1
            for (partition, pages) in zip(group, spools) {
                if pages == nil { skipped.insert(partition) }
                try pages?.replay { page in
                    let now: UInt64 = context.now
                    for saved in try BackupPage(page).records() where saved.isLive(at: now) {
                        visit(StoredEntry(entry: ImportEntry(saved), version: saved.record.version))
                        count += 1
                    }
                }
            }
            context.progress(.comparing, count)
        }
        return skipped
    }

    /// Uses the binary backup pages, because JSON can make a value six times as long.
    private func download(_ prefix: [UInt8], in partition: Int, isOptional: Bool, progress: (UInt64) -> Void)
        async throws -> PageSpool?
    {
        var isWaiting = false
        while true {
            let download = PartitionDownload(
                context: context, prefix: prefix.isEmpty ? nil : String(decoding: prefix, as: UTF8.self),
                temporaryDirectory: temporaryDirectory, retry: Retry(for: .seconds(isWaiting ? 55 : 5)),
                reportsRestarts: false)
            do { return try await download.fetch(partition, progress: progress).pages } catch let failure
                as TransferError
            {
                guard failure.code == .noQuorum else { throw Self.comparisonError(failure) }
                // A node rejects the scan with the same error in both cases.
                if isOptional, await hasQuorum(partition) { return nil }
                guard !isWaiting else { throw Self.comparisonError(failure) }
                isWaiting = true
                context.endProgress()
                context.note("waiting for partition \(partition), to compare it with the snapshot")
            }
        }
    }

    private static func comparisonError(_ failure: TransferError) -> TransferError {
        TransferError(
            failure.code,
            "cannot read the cluster to compare it with the snapshot: \(failure.message). Fix that, and run the same "
                + "command again")
    }

    /// Whether the partition's leader responds to a read.
    private func hasQuorum(_ partition: Int) async -> Bool {
        guard let key = anyKey(in: partition) else { return false }
        do throws(StoreError) {
            _ = try await store.withTimeout(min(store.timeout, .seconds(3))).get(key.description)
            return true
        } catch {
            return error.code == "storage_failed"
        }
    }

    private func anyKey(in partition: Int) -> Key? {
        (0..<1_000_000).lazy.map { Key(unchecked: Array("\($0)".utf8)) }.first { self.partition(of: $0) == partition }
    }

    /// Repeats a conditional operation on a key after temporary failures.
    func retrying<Response>(_ key: Key, _ attempt: () async throws -> Response) async throws -> Response {
        try await WritePurpose.restoring.runWithRetries(key: key, Retry(for: WritePurpose.restoring.retryTimeout)) {
            do { return try await attempt() } catch let error as StoreError { throw TransferError(error) }
        }
    }

    func get(_ key: Key) async throws(StoreError) -> StoredEntry? {
        try await store.get(key.description).map {
            StoredEntry(
                entry: ImportEntry(key: key, value: $0.value, expiresAt: $0.expiresAt ?? 0), version: $0.version)
        }
    }

    func partition(of key: Key) -> Int { Int(key.partition(of: backupSupport.partitions).rawValue) }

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
            guard TransferError(error).isTransient, !Self.isStorageProblem(error) else { throw error }
            try await send(through: store)
        }
    }

    /// Whether the disk is full or the key is unreadable. A restore can resolve both.
    private static func isStorageProblem(_ error: StoreError) -> Bool {
        TransferError(error).isDiskFull || error.code == "storage_failed"
    }

    /// Returns the error if the partition rejects writes for lack of space; `nil` if writes succeed or fail for another
    /// reason.
    func diskFullError(in partition: Int) async -> TransferError? {
        guard let key = anyKey(in: partition) else { return nil }
        do throws(StoreError) {
            try await probeWrite(key.description)
            return nil
        } catch {
            return TransferError(error).isDiskFull ? TransferError(error) : nil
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
                // Ignore a lack of permission, because a dry run does not need write permission. Ignore a storage
                // problem too, because a node checks the value's size first.
                let isReadOnly: Bool = error.kind == .refused && !backupSupport.mayRaiseVersions
                guard isReadOnly || Self.isStorageProblem(error) else { throw error }
            }
            return nil
        }
    }

    /// Runs a request for each item, several at a time. The results have the order of the items.
    package static func mapConcurrently<Item: Sendable, Response: Sendable>(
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
